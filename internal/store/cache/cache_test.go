package cache

import (
	"bytes"
	"testing"
)

const (
	chunk = leastChunk
	least = chunkShare * chunk
)

// fill writes n full chunks of a WAL file as the log does, each filled with its number.
func fill(c *Cache, wal uint64, n int, grow bool) {
	for i := range n {
		k := c.Begin(wal, int64(i*chunk), chunk)
		k.Append(bytes.Repeat([]byte{byte(i)}, chunk))
		k.Release()
		c.Trim()
		for grow && c.Grow() {
		}
	}
}

// has reports whether a file's i-th chunk is cached, and checks its bytes.
func has(t *testing.T, c *Cache, f File, i int) bool {
	t.Helper()
	k := c.Find(f, int64(i*chunk)+1, 10)
	if k == nil {
		return false
	}
	defer k.Release()
	if got := k.Bytes(int64(i*chunk)+1, 10); !bytes.Equal(got, bytes.Repeat([]byte{byte(i)}, 10)) {
		t.Errorf("chunk %d of %v has %v", i, f, got)
	}
	return true
}

func total(c *Cache) int64 { return c.Usage().Chunks + c.Usage().Spare }

// Only Grow enlarges the cache, ahead of the writer and up to the limit. Lowering the limit
// frees the oldest chunks at once, and Clear frees all chunks.
func TestBudget(t *testing.T) {
	for _, offHeap := range []bool{false, true} {
		c := New(Options{Least: least, OffHeap: offHeap})
		c.SetLimit(100 * chunk)
		if c.Grow() {
			t.Error("an empty cache has grown")
		}
		fill(c, 1, 50, false)
		if n := total(c); n > least+spareChunks*chunk || has(t, c, File{WAL: 1}, 0) {
			t.Errorf("%d bytes without Grow", n)
		}
		select {
		case <-c.Crowded():
		default:
			t.Error("a full cache does not ask to grow")
		}
		for c.Grow() {
		}
		fill(c, 2, 50, true)
		if u := c.Usage(); !has(t, c, File{WAL: 2}, 0) || u.Spare == 0 || u.Spare > (headroomChunks+1)*chunk {
			t.Errorf("with Grow: %+v", u)
		}
		fill(c, 3, 150, true)
		if n := total(c); n < 99*chunk || n > (100+spareChunks)*chunk {
			t.Errorf("%d chunks at a limit of 100", n/chunk)
		}
		c.SetLimit(30 * chunk)
		if n := total(c); n > (31+spareChunks)*chunk || has(t, c, File{WAL: 3}, 110) || !has(t, c, File{WAL: 3}, 125) {
			t.Errorf("%d chunks at a limit of 30", n/chunk)
		}
		c.Clear()
		if total(c) != 0 || c.Lent() != 0 {
			t.Errorf("%d bytes after Clear, %d lent", total(c), c.Lent())
		}
	}
}

// The memory of a dropped file is reused, unless the cache's limit is lowered.
func TestDrop(t *testing.T) {
	c := New(Options{Least: least})
	c.SetLimit(100 * chunk)
	fill(c, 1, 40, true)
	fill(c, 2, 5, true)
	before := total(c)
	c.Drop(File{WAL: 1})
	if has(t, c, File{WAL: 1}, 39) || !has(t, c, File{WAL: 2}, 0) || total(c) < before-chunk {
		t.Errorf("after a drop: %+v of %d", c.Usage(), before)
	}
	fill(c, 3, 40, true)
	if n := total(c); n > before+chunk {
		t.Errorf("it has grown from %d to %d bytes", before, n)
	}
	c.Drop(File{WAL: 3})
	c.SetLimit(0)
	if total(c) > least+chunk {
		t.Errorf("%d bytes at the least limit", total(c))
	}
}

// A Copy has the age of its source WAL file, regardless of when it was created.
func TestCopyAge(t *testing.T) {
	c := New(Options{Least: least})
	c.SetLimit(100 * chunk)
	fill(c, 1, 10, true)
	fill(c, 2, 30, true)
	segment := File{WAL: 1, Segment: 7}
	w := c.NewCopy(segment)
	for i := range 10 {
		w.Append(int64(i*chunk), bytes.Repeat([]byte{byte(i)}, chunk/2))
		w.Append(int64(i*chunk+chunk/2), bytes.Repeat([]byte{byte(i)}, chunk/2))
		for c.Grow() {
		}
	}
	w.Flush()
	if oldest, _ := c.Tail(); oldest != 2 {
		t.Errorf("the tail begins in file %d", oldest)
	}
	c.SetLimit(34 * chunk)
	if from, _ := c.From(segment); from != 5*chunk || !has(t, c, segment, 9) || !has(t, c, File{WAL: 2}, 0) {
		t.Errorf("the copy is cached from %d on, or newer records have gone before it", from)
	}
	if _, ok := c.From(File{WAL: 1}); ok {
		t.Error("the copy's source has outlived it")
	}
}

// The writer's chunks are not evicted before the writer calls Trim, whatever other goroutines
// do concurrently.
func TestUntrimmedChunksStay(t *testing.T) {
	c := New(Options{Least: least})
	large := c.Begin(1, 0, 2*least)
	large.Release()
	c.Begin(1, 2*least, 10).Release()
	c.SetLimit(0)
	if !large.Hold() {
		t.Fatal("a chunk was evicted during its flush")
	}
	c.Trim()
	if large.Hold() || c.Lent() != 2*least {
		t.Errorf("a chunk beyond the budget was kept, or %d bytes are lent", c.Lent())
	}
	large.Release()
	if c.Lent() != 0 {
		t.Errorf("%d bytes are lent", c.Lent())
	}
}

// A chunk that is not held cannot be used.
func TestChunkMisused(t *testing.T) {
	c := New(Options{Least: 1})
	panics := func(what string, f func()) {
		t.Helper()
		defer func() {
			if recover() == nil {
				t.Errorf("%s: no panic", what)
			}
		}()
		f()
	}
	k := c.Begin(1, 0, 10)
	k.Append([]byte("0123456789"))
	early := k.Bytes(0, 10)
	c.Trim()
	if k.Hold() || k.Fits(1) {
		t.Error("an evicted chunk can be held or appended to")
	}
	k.Release()
	if !bytes.Equal(early, bytes.Repeat([]byte{poison}, 10)) {
		t.Errorf("a use after Release reads %q", early)
	}
	panics("Bytes", func() { k.Bytes(0, 10) })
	panics("Share", k.Share)
	k.state.Store(evicted)
	panics("Release", k.Release)
}
