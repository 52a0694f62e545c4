package wal

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/store/cache"
)

// kept is a body and the chunk in which the WAL cached it.
type kept struct {
	pos   Position
	chunk *cache.Chunk
	body  []byte
	held  bool
}

func (k *kept) check(t *testing.T) {
	t.Helper()
	if got := k.chunk.Bytes(k.pos.Offset, len(k.body)); !bytes.Equal(got, k.body) {
		t.Fatalf("a body of %d bytes at %d of file %d changed in memory", len(k.body), k.pos.Offset, k.pos.File)
	}
}

// The WAL caches the written bytes up to the budget. Held chunks stay valid beyond it; other
// chunks are freed and can no longer be held.
func TestRecent(t *testing.T) {
	c := cache.New(cache.Options{Least: 512 << 10})
	l, _ := open(t, Options{FS: vfs.NewMem(), Dir: "/wal", FileSize: 1 << 20, Cache: c})
	rng := rand.New(rand.NewPCG(1, 2))
	var all []*kept
	for i := range 2000 {
		size := rng.IntN(3000)
		switch rng.IntN(20) {
		case 0:
			size = rng.IntN(100_000)
		case 1:
			size = 0
		}
		body := make([]byte, size)
		for j := range body {
			body[j] = byte(i + j)
		}
		b := &Batch{Sync: rng.IntN(2) == 0, Frames: []Frame{{Kind: KindEntry, Group: 1, Body: body}}}
		b.Done = func(pos []Position, err error) {
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, &kept{pos: pos[0], chunk: b.Frames[0].Chunk, body: body})
		}
		l.Append(b)
		if rng.IntN(3) == 0 {
			for l.Flush() {
			}
		}
		if len(all) > 0 && i%10 == 0 {
			k := all[len(all)-1-rng.IntN(min(len(all), 40))]
			if !k.held {
				k.held = k.chunk.Hold()
			}
			if k.held {
				k.check(t)
			}
		}
	}
	inKeep, gone := 0, 0
	for _, k := range all {
		switch {
		case k.held:
			k.check(t)
			k.chunk.Release()
		case k.chunk.Hold():
			k.check(t)
			k.chunk.Release()
			inKeep += len(k.body)
		default:
			gone++
		}
	}
	size := c.Usage().Chunks
	if oldest, _ := c.Tail(); inKeep == 0 || gone == 0 || size > 512<<10+100<<10 || oldest == 0 || FileNum(oldest) > l.Active() {
		t.Fatalf("%d bytes of bodies are kept, %d are gone, the WAL says %d from file %d on", inKeep, gone, size, oldest)
	}
	if n := c.Lent(); n != 0 {
		t.Fatalf("%d bytes are lent", n)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if u := c.Usage(); u != (cache.Usage{}) || c.Lent() != 0 {
		t.Fatalf("memory was not given back: %+v, %d bytes lent", u, c.Lent())
	}
}
