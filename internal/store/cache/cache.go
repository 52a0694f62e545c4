package cache

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Options configure a cache. The zero value keeps nothing.
type Options struct {
	// Least is the smallest budget, in bytes, whatever the limit.
	Least int64
	// FileSize is the usual size of a WAL file in bytes. It bounds the chunk size; 0 means no
	// bound.
	FileSize int64
	// OffHeap maps chunks directly from the operating system. Chunks are most of a busy
	// server's memory, and the garbage collector would let the heap grow to twice their size.
	// Without OffHeap, chunks are on the Go heap, where an abandoned cache does not leak, and
	// they are overwritten when freed, which exposes a use after Release.
	OffHeap bool
}

// Cache holds chunks. Its methods are safe for concurrent use, except that Begin, Trim, TrimBefore,
// Clear and Close belong to the log's writer and must not overlap.
type Cache struct {
	o           Options
	chunkSize   int
	evictedHeld atomic.Int64  // bytes of evicted chunks that are still held
	crowded     chan struct{} // see Crowded

	mu     sync.Mutex
	limit  int64
	budget int64
	open   *Chunk   // the chunk being written; nil if it was evicted
	filled []*Chunk // completed since the last Trim; not evictable before the next Trim
	chunks []*Chunk // all other complete chunks, sorted by file and offset
	size   int64    // total memory of chunks, in bytes
	spare  [][]byte // free buffers of chunkSize
	closed bool
}

// New returns an empty cache whose limit is o.Least.
func New(o Options) *Cache {
	size := int64(greatestChunk)
	if o.Least > 0 {
		size = min(max(roundUp(o.Least/chunkShare), leastChunk), greatestChunk)
	}
	size = min(size, cmp.Or(o.FileSize, size))
	return &Cache{o: o, chunkSize: int(size), crowded: make(chan struct{}, 1), limit: o.Least, budget: o.Least}
}

// Begin completes the open chunk and returns a new open chunk, held for the caller. The new
// chunk starts at offset base of a WAL file and has room for need bytes. Until the next Trim,
// only Trim and Clear can evict a chunk that Begin has completed.
func (c *Cache) Begin(wal uint64, base int64, need int) *Chunk {
	next := c.newChunk(File{WAL: wal}, base, need)
	next.state.Store(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open != nil {
		c.filled = append(c.filled, c.open)
	}
	c.open = next
	return next
}

// insert adds complete chunks; c.mu is held.
func (c *Cache) insert(chunks ...*Chunk) {
	for _, k := range chunks {
		c.chunks = slices.Insert(c.chunks, c.after(k.file, k.base), k)
		c.size += int64(len(k.mem))
		c.signalCrowded()
	}
}

// Trim evicts the oldest chunks until the rest is within the budget. The WAL's writer calls it
// once all appended bytes are written to the file.
func (c *Cache) Trim() {
	c.mu.Lock()
	c.insert(c.filled...)
	c.filled = c.filled[:0]
	written := int64(0)
	if c.open != nil {
		written = int64(c.open.n)
	}
	gone := c.cutOldest(c.budget - written)
	var open *Chunk
	if written > c.budget {
		open, c.open = c.open, nil
	}
	c.mu.Unlock()
	evictAll(gone)
	if open != nil {
		open.evict()
	}
}

// TrimBefore is Trim for a writer whose bytes from offset off of a WAL file on are still being written.
// It keeps the chunks with those bytes, and the open chunk.
func (c *Cache) TrimBefore(wal uint64, off int64) {
	c.mu.Lock()
	n := 0
	for n < len(c.filled) && (c.filled[n].file.WAL < wal || c.filled[n].base+int64(c.filled[n].n) <= off) {
		n++
	}
	c.insert(c.filled[:n]...)
	c.filled = slices.Delete(c.filled, 0, n)
	gone := c.cutOldest(c.budget)
	c.mu.Unlock()
	evictAll(gone)
}

// cutOldest removes and returns the oldest complete chunks until at most keep bytes remain. The
// caller holds c.mu, and evicts the returned chunks after unlocking c.mu, because unmapping
// must not block the writer.
func (c *Cache) cutOldest(keep int64) []*Chunk {
	n := 0
	for size := c.size; n < len(c.chunks) && size > keep; n++ {
		size -= int64(len(c.chunks[n].mem))
	}
	return c.cut(0, n)
}

// cut removes chunks[from:to] and returns them; c.mu is held.
func (c *Cache) cut(from, to int) []*Chunk {
	if from == to {
		return nil
	}
	gone := slices.Clone(c.chunks[from:to])
	for _, k := range gone {
		c.size -= int64(len(k.mem))
	}
	c.chunks = slices.Delete(c.chunks, from, to)
	return gone
}

func evictAll(chunks []*Chunk) {
	for _, k := range chunks {
		k.evict()
	}
}

// after returns the index of the first chunk that begins after offset off of a file, or
// in a later file; c.mu is held.
func (c *Cache) after(f File, off int64) int {
	i, _ := slices.BinarySearchFunc(c.chunks, off, func(k *Chunk, off int64) int {
		return cmp.Or(k.file.compare(f), cmp.Compare(k.base, off), -1)
	})
	return i
}

// span returns the range of chunks that belong to a file; c.mu is held.
func (c *Cache) span(f File) (from, to int) { return c.after(f, -1), c.after(f, math.MaxInt64) }

// Find returns the chunk with the n bytes at off in a file; the caller must release it.
// It returns nil if they are not cached, or their chunk was not complete at the last Trim.
func (c *Cache) Find(f File, off int64, n int) *Chunk {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := c.after(f, off) - 1
	if i < 0 || !c.chunks[i].Covers(f, off, n) || !c.chunks[i].Hold() {
		return nil
	}
	return c.chunks[i]
}

// From returns the offset of a file's first complete chunk; false if it has none.
func (c *Cache) From(f File) (off int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	from, to := c.span(f)
	if from == to {
		return 0, false
	}
	return c.chunks[from].base, true
}

// Drop evicts the complete chunks of a file that is no longer read. Their memory is kept
// for reuse.
func (c *Cache) Drop(f File) {
	c.mu.Lock()
	gone := c.cut(c.span(f))
	c.mu.Unlock()
	evictAll(gone)
}

// Clear evicts all chunks, returns all free memory to the system and resets the budget. All
// bytes appended to the open chunk must already be written to the file.
func (c *Cache) Clear() {
	c.mu.Lock()
	c.budget = c.o.Least
	gone := append(c.cut(0, len(c.chunks)), c.filled...)
	c.filled = nil
	if c.open != nil {
		gone, c.open = append(gone, c.open), nil
	}
	c.mu.Unlock()
	evictAll(gone)
	c.mu.Lock()
	spare := c.spare
	c.spare = nil
	c.mu.Unlock()
	c.unmapAll(spare)
}

// Close is like Clear, and also stops keeping freed memory for reuse. Chunks that are held stay
// valid until they are released.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.Clear()
}

// Tail returns the oldest WAL file that has data within the newest Options.Least bytes of the
// cache. ok is false if the cache is empty.
func (c *Cache) Tail() (wal uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := int64(0)
	if c.open != nil {
		wal, ok, size = c.open.file.WAL, true, int64(len(c.open.mem))
	}
	for i := len(c.chunks) - 1; i >= 0 && size < c.o.Least; i-- {
		wal, ok = c.chunks[i].file.WAL, true
		size += int64(len(c.chunks[i].mem))
	}
	return wal, ok
}

// Usage is the memory of a cache, in bytes.
type Usage struct {
	Chunks int64 // holding records that can be read
	Spare  int64 // kept for reuse
}

// Usage returns how much memory the cache has.
func (c *Cache) Usage() Usage {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := Usage{Chunks: c.size, Spare: c.spareBytes()}
	if c.open != nil {
		u.Chunks += int64(len(c.open.mem))
	}
	for _, k := range c.filled {
		u.Chunks += int64(len(k.mem))
	}
	return u
}

// Lent returns the bytes of evicted chunks that are still held.
func (c *Cache) Lent() int64 { return c.evictedHeld.Load() }
