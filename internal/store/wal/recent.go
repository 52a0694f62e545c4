package wal

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// Chunk is an in-memory range of a WAL file. The lane assembles frames in it, writes
// from it and keeps the latest ones (Options.Keep), so the write buffer doubles as the
// read cache.
//
// Its memory is reference-counted and reused: access it only between Hold and Release.
// Hold fails once the lane has evicted the chunk. The Chunk value itself is never
// reused, so a stale pointer cannot expose another chunk's bytes.
type Chunk struct {
	r    *recent
	file FileNum
	base int64 // where in its file it begins, a page boundary
	mem  []byte
	n    int // used bytes of mem; owned by the writer

	// state is the reference count, plus chunkRetired after eviction.
	state atomic.Int64
}

const chunkRetired = 1 << 32

// Hold pins the chunk until Release. It reports false if the chunk was evicted.
func (c *Chunk) Hold() bool {
	for {
		s := c.state.Load()
		if s&chunkRetired != 0 {
			return false
		}
		if c.state.CompareAndSwap(s, s+1) {
			return true
		}
	}
}

// Share adds a hold to one that the caller has.
func (c *Chunk) Share() {
	if int32(c.state.Add(1)) <= 1 {
		panic("wal: a chunk is shared by somebody who does not hold it")
	}
}

// Release ends a hold. Nothing of the chunk may be used afterwards.
func (c *Chunk) Release() {
	switch s := c.state.Add(-1); {
	case int32(s) < 0:
		panic("wal: a chunk is released more often than it was held")
	case s == chunkRetired:
		c.r.free(c)
	}
}

// Bytes returns the n bytes at file offset off, which must be in the chunk. The caller
// must hold it.
func (c *Chunk) Bytes(off int64, n int) []byte {
	if int32(c.state.Load()) <= 0 {
		panic("wal: a chunk is used by somebody who does not hold it")
	}
	at := int(off - c.base)
	return c.mem[at : at+n : at+n]
}

// retire evicts the chunk; its memory is freed after the last Release.
func (c *Chunk) retire() {
	c.r.lent.Add(int64(cap(c.mem)))
	if c.state.Add(chunkRetired) == chunkRetired {
		c.r.free(c)
	}
}

func (c *Chunk) retired() bool { return c.state.Load()&chunkRetired != 0 }

// recent is the lane's chunk cache. It also accounts for evicted chunks that are still
// held.
type recent struct {
	memory Memory
	newest int64        // Options.Keep: bytes that are always kept
	max    atomic.Int64 // bytes kept; at least newest
	size   int          // of a chunk, unless a frame is larger
	lent   atomic.Int64

	mu     sync.Mutex
	chunks []*Chunk // the last one is being written
	kept   int64    // bytes of memory of all but the last
}

func newRecent(o *Options) *recent {
	r := &recent{memory: o.Memory, newest: o.Keep, size: chunkBytes}
	r.max.Store(o.Keep)
	if o.Keep > 0 {
		r.size = int(min(max(roundUp(o.Keep/chunkShare), leastChunk), chunkBytes))
	}
	r.size = int(min(int64(r.size), o.FileSize))
	return r
}

// take returns a new chunk, held by the writer, with room for need bytes.
func (r *recent) take(file FileNum, base int64, need int) *Chunk {
	c := &Chunk{r: r, file: file, base: base, mem: r.memory.Take(max(r.size, roundUp(need)))}
	c.state.Store(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.chunks); n > 0 {
		r.kept += int64(len(r.chunks[n-1].mem))
	}
	r.chunks = append(r.chunks, c)
	return c
}

// trim evicts the oldest chunks until at most keep bytes remain.
func (r *recent) trim(keep int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for ; n < len(r.chunks); n++ {
		c, last := r.chunks[n], r.chunks[len(r.chunks)-1]
		if r.kept+int64(last.n) <= keep {
			break
		}
		if c != last {
			r.kept -= int64(len(c.mem))
		}
		c.retire()
	}
	if n > 0 {
		rest := copy(r.chunks, r.chunks[n:])
		clear(r.chunks[rest:])
		r.chunks = r.chunks[:rest]
	}
}

// shrink is like trim, but evicts a few chunks at a time so as not to block the writer,
// and keeps the newest.
func (r *recent) shrink(keep int64) {
	r.spare() // first, so that evicted chunks are not kept for reuse
	for r.evictSome(keep) {
	}
}

// spare limits the memory kept for reuse to the cache's unused budget, and returns the
// bytes kept.
func (r *recent) spare() int64 {
	r.mu.Lock()
	kept := r.kept
	r.mu.Unlock()
	return r.memory.Spare(max(r.max.Load()-kept, 0))
}

// evictSome is a step of shrink; it reports whether there is more to do.
func (r *recent) evictSome(keep int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for ; n < min(len(r.chunks)-1, chunksAtOnce) && r.kept > keep; n++ {
		r.kept -= int64(len(r.chunks[n].mem))
		r.chunks[n].retire()
	}
	r.chunks = slices.Delete(r.chunks, 0, n)
	return n == chunksAtOnce
}

// find returns the chunk with the n bytes at off in a file, held for the caller, or
// nil. It ignores the chunk being written.
func (r *recent) find(file FileNum, off int64, n int) *Chunk {
	r.mu.Lock()
	defer r.mu.Unlock()
	whole := r.chunks[:max(len(r.chunks)-1, 0)]
	i, exact := slices.BinarySearchFunc(whole, off, func(c *Chunk, off int64) int {
		return cmp.Or(cmp.Compare(c.file, file), cmp.Compare(c.base, off))
	})
	if !exact {
		i--
	}
	if i < 0 || !whole[i].Covers(file, off, n) || !whole[i].Hold() {
		return nil
	}
	return whole[i]
}

// drop evicts a file's chunks, except the one being written.
func (r *recent) drop(file FileNum) {
	r.mu.Lock()
	defer r.mu.Unlock()
	byFile := func(c *Chunk, file FileNum) int { return cmp.Compare(c.file, file) }
	whole := r.chunks[:max(len(r.chunks)-1, 0)]
	from, _ := slices.BinarySearchFunc(whole, file, byFile)
	to, _ := slices.BinarySearchFunc(whole, file+1, byFile)
	for _, c := range whole[from:to] {
		r.kept -= int64(len(c.mem))
	}
	r.memory.Spare(max(r.max.Load()-r.kept, 0)) // keep their memory for reuse
	for _, c := range whole[from:to] {
		c.retire()
	}
	r.chunks = slices.Delete(r.chunks, from, to)
}

// Covers reports whether the chunk has n bytes of a file from a position on. The
// caller holds it.
func (c *Chunk) Covers(file FileNum, off int64, n int) bool {
	return c.file == file && off >= c.base && off+int64(n) <= c.base+int64(c.n)
}

// free releases the memory of an unreferenced chunk.
func (r *recent) free(c *Chunk) {
	mem := c.mem[:c.n]
	c.mem = nil
	r.lent.Add(-int64(cap(mem)))
	r.memory.Give(mem)
}

// Recent returns the size of the cached chunks, and the oldest file among their newest
// Options.Keep bytes.
func (l *Lane) Recent() (size int64, oldest FileNum) {
	oldest = l.Active()
	r := l.w.recent
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.chunks) == 0 {
		return 0, oldest
	}
	newest := int64(0)
	for _, c := range slices.Backward(r.chunks) {
		oldest = c.file
		if newest += int64(len(c.mem)); newest >= r.newest {
			break
		}
	}
	return r.kept + int64(len(r.chunks[len(r.chunks)-1].mem)), oldest
}

// Held returns the bytes of cached chunks plus the memory kept for reuse.
func (l *Lane) Held() int64 {
	size, _ := l.Recent()
	return size + l.w.recent.spare()
}

// Keep sets the cache size, at least Options.Keep. Any excess is freed before it
// returns.
func (l *Lane) Keep(bytes int64) {
	r := l.w.recent
	bytes = max(bytes, r.newest)
	r.max.Store(bytes)
	r.shrink(bytes)
}

// Find returns the chunk with the n bytes at off in a file; the caller must release it.
// It returns nil if they were evicted or are in the chunk being written, which is
// reachable only through Frame.Chunk.
func (l *Lane) Find(file FileNum, off int64, n int) *Chunk { return l.w.recent.find(file, off, n) }

// Drop evicts the chunks of a file that is no longer read.
func (l *Lane) Drop(file FileNum) { l.w.recent.drop(file) }

// Forget evicts all chunks; later reads use the files.
func (l *Lane) Forget() {
	l.flushMu.Lock() // all of it is written
	defer l.flushMu.Unlock()
	l.w.recent.trim(0)
	l.w.recent.memory.Rest()
}

// Lent returns the bytes of evicted chunks that are still held.
func (l *Lane) Lent() int64 { return l.w.recent.lent.Load() }
