package cache

import (
	"cmp"
	"sync/atomic"
)

// File names a data file, and orders files by the age of their records.
type File struct {
	// WAL is the number of a WAL file. For a level 1 file it is the number of the newest WAL
	// file that was rewritten into it.
	WAL uint64
	// Segment is the number of a level 1 file, 0 for a WAL file.
	Segment uint64
}

func (f File) compare(o File) int {
	return cmp.Or(cmp.Compare(f.WAL, o.WAL), cmp.Compare(f.Segment, o.Segment))
}

// Chunk is a range of a file in memory.
//
// Its memory is reference-counted and reused: access it only between Hold and Release.
// Hold fails once the chunk is evicted. The Chunk value itself is never reused, so a
// stale pointer cannot expose another chunk's bytes.
type Chunk struct {
	cache *Cache
	file  File
	base  int64 // the file offset of mem[0]
	mem   []byte
	n     int // used bytes of mem; only the writer accesses it while the chunk is open

	// Chunk.state is the reference count. Eviction adds the constant evicted to it.
	state atomic.Int64
}

const evicted = 1 << 32

// Hold pins the chunk until Release. It reports false if the chunk was evicted.
func (c *Chunk) Hold() bool {
	for {
		s := c.state.Load()
		if s&evicted != 0 {
			return false
		}
		if c.state.CompareAndSwap(s, s+1) {
			return true
		}
	}
}

// Share adds a reference to a chunk that the caller already holds.
func (c *Chunk) Share() {
	if int32(c.state.Add(1)) <= 1 {
		panic("cache: Share of a chunk that is not held")
	}
}

// Release drops a reference. The caller must not use the chunk's bytes afterwards.
func (c *Chunk) Release() {
	switch s := c.state.Add(-1); {
	case int32(s) < 0:
		panic("cache: a chunk is released more often than it was held")
	case s == evicted:
		c.cache.free(c)
	}
}

// Bytes returns the n bytes at file offset off, which must be in the chunk. The caller must
// hold the chunk.
func (c *Chunk) Bytes(off int64, n int) []byte {
	if int32(c.state.Load()) <= 0 {
		panic("cache: Bytes of a chunk that is not held")
	}
	at := int(off - c.base)
	return c.mem[at : at+n : at+n]
}

// Covers reports whether the chunk has the n bytes at off in a file. The chunk must not
// be the open one.
func (c *Chunk) Covers(f File, off int64, n int) bool {
	return c.file == f && off >= c.base && off+int64(n) <= c.base+int64(c.n)
}

// evict frees the chunk's memory, at once or after the last Release.
func (c *Chunk) evict() {
	c.cache.evictedHeld.Add(int64(len(c.mem)))
	if c.state.Add(evicted) == evicted {
		c.cache.free(c)
	}
}

// The following methods are for the writer of the open chunk alone.

// Base returns the file offset at which the chunk begins.
func (c *Chunk) Base() int64 { return c.base }

// Len returns how many bytes were appended.
func (c *Chunk) Len() int { return c.n }

// Buffer returns all of the chunk's memory. The bytes beyond Len are arbitrary, and the writer
// may change them.
func (c *Chunk) Buffer() []byte { return c.mem }

// Fits reports whether n more bytes can be appended: there is room, and the chunk is not
// evicted.
func (c *Chunk) Fits(n int) bool { return c.n+n <= len(c.mem) && c.state.Load()&evicted == 0 }

// Append copies p into the chunk, which must have room for it.
func (c *Chunk) Append(p []byte) { c.n += copy(c.mem[c.n:], p) }
