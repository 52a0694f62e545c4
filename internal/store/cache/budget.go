package cache

// SetLimit sets the upper bound of the budget, which is never below Options.Least. Memory above
// the limit is returned to the system before SetLimit returns, except for chunks that callers
// still hold.
func (c *Cache) SetLimit(bytes int64) {
	c.mu.Lock()
	c.limit = max(bytes, c.o.Least)
	c.budget = min(c.budget, c.limit)
	gone := c.cutOldest(c.budget)
	keep := min(c.spareRoom(), len(c.spare))
	excess := c.spare[keep:]
	c.spare = c.spare[:keep:keep]
	c.mu.Unlock()
	c.unmapAll(excess)
	clear(excess)
	evictAll(gone)
}

// FreeSpare lowers the budget to the memory that holds records, and returns the rest to the system.
func (c *Cache) FreeSpare() {
	c.mu.Lock()
	c.budget = min(c.budget, max(c.size+headroomChunks*int64(c.chunkSize), c.o.Least))
	spare := c.spare
	c.spare = nil
	c.mu.Unlock()
	c.unmapAll(spare)
}

// Want raises the budget to at least bytes immediately, unless bytes exceeds the limit. Unlike
// with Grow, the WAL's writer then takes the page faults as it uses the new memory.
func (c *Cache) Want(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if bytes <= c.limit {
		c.budget = max(c.budget, bytes)
	}
}

// Crowded returns a channel that receives a value when Grow should be called.
func (c *Cache) Crowded() <-chan struct{} { return c.crowded }

// Grow raises the budget by one chunk if it is nearly used up and the limit allows, and
// reports whether it did. It takes as long as the system needs to provide the memory: tens
// of microseconds a MiB with huge pages, and up to milliseconds where a hypervisor has to
// back the pages first.
func (c *Cache) Grow() bool {
	c.mu.Lock()
	crowded := c.isCrowded()
	c.mu.Unlock()
	if !crowded {
		return false
	}
	b := c.allocate(c.chunkSize)
	if !c.o.OffHeap || !populate(b) {
		for i := 0; i < len(b); i += PageSize {
			b[i] = poison
		}
	}
	c.mu.Lock()
	c.budget = min(c.budget+int64(len(b)), c.limit)
	c.mu.Unlock()
	c.recycle(b)
	return true
}

// isCrowded reports whether the budget should grow; c.mu is held.
func (c *Cache) isCrowded() bool {
	chunk := int64(c.chunkSize)
	return !c.closed && c.budget+chunk <= c.limit && c.budget-c.size < headroomChunks*chunk
}

// signalCrowded wakes the caller of Grow if needed; c.mu is held.
func (c *Cache) signalCrowded() {
	if c.isCrowded() {
		select {
		case c.crowded <- struct{}{}:
		default:
		}
	}
}
