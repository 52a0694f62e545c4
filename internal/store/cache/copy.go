package cache

// Copy caches the bodies of a level 1 file while it is written. One goroutine may use it
// at a time.
type Copy struct {
	cache *Cache
	file  File
	chunk *Chunk // being filled, and not in the cache yet
}

// NewCopy starts caching a level 1 file. The caller must finish with Flush, and then call Drop
// if the file is abandoned.
func (c *Cache) NewCopy(f File) *Copy { return &Copy{cache: c, file: f} }

// Append copies a body that lies at offset off of the file. It must directly follow the
// previously appended body.
func (w *Copy) Append(off int64, body []byte) {
	if w.chunk == nil || !w.chunk.Fits(len(body)) {
		w.Flush()
		w.chunk = w.cache.newChunk(w.file, off, len(body))
	}
	w.chunk.Append(body)
}

// Flush makes the appended bodies available to Find, if the cache's budget has room for them.
func (w *Copy) Flush() {
	k, c := w.chunk, w.cache
	if k == nil {
		return
	}
	w.chunk = nil
	c.mu.Lock()
	c.insert(k)
	gone := c.cutOldest(c.budget)
	c.mu.Unlock()
	evictAll(gone)
}
