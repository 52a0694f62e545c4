package store

import (
	"bytes"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// A result that points into the tail cache stays valid after eviction, and releasing it frees
// the memory.
func TestResultsOutliveTheTail(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 256 << 10, TailBytes: 128 << 10})
	defer x.s.Close()
	type reading struct {
		r    Result
		want [][]byte
	}
	var all []*reading
	for i := range 200 {
		x.put(20, 50, int64(i*100), 1)
		rd := &reading{}
		if err := x.s.Read(&rd.r, 1, x.next[1]-20, x.next[1], 1<<20, true); err != nil {
			t.Fatal(err)
		}
		if len(rd.r.chunks) != 1 {
			t.Fatalf("reading %d holds %d chunks", i, len(rd.r.chunks))
		}
		for _, b := range rd.r.Buffers {
			rd.want = append(rd.want, bytes.Clone(b))
		}
		all = append(all, rd)
	}
	if lent := x.s.cache.Lent(); lent == 0 {
		t.Fatal("nothing has left the tail")
	}
	for i, rd := range all {
		for n, b := range rd.r.Buffers {
			if !bytes.Equal(b, rd.want[n]) {
				t.Fatalf("reading %d changed after it", i)
			}
		}
		rd.r.Release()
	}
	if lent := x.s.cache.Lent(); lent != 0 {
		t.Fatalf("%d bytes are still lent", lent)
	}
}

// After GiveBack, old records are read from files, and new records are cached again.
func TestGiveBack(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem()})
	defer x.s.Close()
	read := func() (b []byte, fromFiles bool) {
		files := x.s.stats.FileReads.Load()
		var r Result
		defer r.Release()
		if err := x.s.Read(&r, 1, 0, x.next[1], 1<<20, true); err != nil {
			t.Fatal(err)
		}
		return bytes.Join(r.Buffers, nil), x.s.stats.FileReads.Load() > files
	}
	x.put(20, 50, 1, 1)
	before, fromFiles := read()
	if len(before) == 0 || fromFiles {
		t.Fatalf("%d bytes read, from files: %v", len(before), fromFiles)
	}
	x.s.GiveBack()
	if tail := x.s.Usage().Tail; tail != 0 {
		t.Errorf("%d bytes are in memory", tail)
	}
	if after, fromFiles := read(); !fromFiles || !bytes.Equal(before, after) {
		t.Errorf("%d bytes read, from files: %v, as before: %v", len(after), fromFiles, bytes.Equal(before, after))
	}
	x.put(20, 50, 2, 1)
	if all, _ := read(); x.s.Usage().Tail == 0 || len(all) != 2*len(before) || !bytes.HasPrefix(all, before) {
		t.Errorf("%d bytes read, %d in memory", len(all), x.s.Usage().Tail)
	}
}

// An idle store frees its tail cache.
func TestTailRests(t *testing.T) {
	c := clock.NewVirtual(time.Unix(0, 0))
	x := openSimple(t, Options{FS: vfs.NewMem(), Clock: c})
	defer x.s.Close()
	for round := range 2 {
		x.put(20, 50, int64(round+1), 1)
		c.Advance(tailIdleTimeout)
		if x.s.Usage().Tail == 0 {
			t.Fatal("the tail is gone a moment after it was written")
		}
		c.Advance(tailIdleTimeout)
		if tail := x.s.Usage().Tail; tail != 0 {
			t.Errorf("%d bytes are in memory, though nothing was written for %v", tail, tailIdleTimeout)
		}
	}
}

// Once an entry is written, the log keeps no reference to the caller's buffer.
func TestAppendLetsGoOfTheData(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem()})
	defer x.s.Close()
	data := testBatch(t, 1, 64<<10, 0)
	lent := weak.Make(&data[0])
	x.s.Append([]Append{{Sync: true, Entries: []Entry{{Index: 1, Term: 1, Data: data}}}}, func(err error) {
		if err != nil {
			t.Error(err)
		}
	})
	for x.s.Flush() {
	}
	// Reused buffers may refer to the data until the next append.
	x.last = 1
	x.put(1, 10, 0, 1)
	runtime.GC()
	if lent.Value() != nil {
		t.Error("the data of an entry that is written is still held")
	}
}

// When results pin too much evicted memory, further reads copy.
func TestResultsCopyWhenMuchIsLent(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem(), WALFileSize: 64 << 20, TailBytes: 1 << 20})
	defer x.s.Close()
	var held []*Result
	for i := 0; x.s.cache.Lent() <= maxLent; i++ {
		x.put(1, 60<<10, int64(i), 1)
		r := &Result{}
		if err := x.s.Read(r, 1, x.next[1]-1, x.next[1], 1<<20, true); err != nil {
			t.Fatal(err)
		}
		held = append(held, r)
	}
	x.put(20, 50, 1<<20, 1)
	var r Result
	if err := x.s.Read(&r, 1, x.next[1]-20, x.next[1], 1<<20, true); err != nil || r.Size == 0 || len(r.chunks) != 0 {
		t.Fatalf("%v: %d bytes, %d chunks", err, r.Size, len(r.chunks))
	}
	for _, h := range held {
		h.Release()
	}
}
