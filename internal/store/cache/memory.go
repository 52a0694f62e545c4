package cache

import "unsafe"

// newChunk returns an empty chunk that nobody holds, with room for need bytes.
func (c *Cache) newChunk(f File, base int64, need int) *Chunk {
	k := &Chunk{cache: c, file: f, base: base}
	c.mu.Lock()
	if last := len(c.spare) - 1; last >= 0 && need <= c.chunkSize {
		k.mem, c.spare[last] = c.spare[last], nil
		c.spare = c.spare[:last]
	}
	c.mu.Unlock()
	if k.mem == nil {
		k.mem = c.allocate(max(c.chunkSize, roundUp(need)))
	}
	return k
}

// free takes back the memory of an evicted chunk that nobody holds.
func (c *Cache) free(k *Chunk) {
	b := k.mem
	k.mem = nil
	c.evictedHeld.Add(-int64(len(b)))
	if !c.o.OffHeap && k.n > 0 {
		b[0] = poison
		for done := 1; done < k.n; done *= 2 {
			copy(b[done:k.n], b[:done])
		}
	}
	c.recycle(b)
}

// recycle keeps a buffer for reuse if the budget has room for it, since fresh memory
// costs page faults, and otherwise returns it to the system.
func (c *Cache) recycle(b []byte) {
	c.mu.Lock()
	keep := len(b) == c.chunkSize && len(c.spare) < c.spareRoom()
	if keep {
		c.spare = append(c.spare, b)
	}
	c.mu.Unlock()
	if !keep && c.o.OffHeap {
		unmapMemory(b)
	}
}

// spareRoom returns how many buffers may be kept for reuse; c.mu is held.
func (c *Cache) spareRoom() int {
	if c.closed {
		return 0
	}
	return max(int((c.budget-c.size)/int64(c.chunkSize)), spareChunks)
}

func (c *Cache) spareBytes() int64 { return int64(len(c.spare)) * int64(c.chunkSize) }

// allocate returns n bytes that begin on a page boundary.
func (c *Cache) allocate(n int) []byte {
	if c.o.OffHeap {
		return mapMemory(n)
	}
	return Aligned(n)
}

func (c *Cache) unmapAll(buffers [][]byte) {
	if c.o.OffHeap {
		for _, b := range buffers {
			unmapMemory(b)
		}
	}
}

// Aligned returns n zero bytes on the Go heap that begin on a page boundary, as direct
// I/O requires.
func Aligned(n int) []byte {
	b := make([]byte, n+PageSize)
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (PageSize - 1))
	return b[skip : skip+n : skip+n]
}

func roundUp[T int | int64](n T) T { return (n + PageSize - 1) &^ (PageSize - 1) }
