package store

import (
	"unsafe"

	"github.com/polylog-mq/polylog/internal/store/blockcache"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// coldBlock is a block in memory. Its buffer is reused after the last reference is released: as
// garbage, a replay's blocks would keep the collector running on the cores that clients need.
type coldBlock struct {
	*objectBlock
	key blockcache.Key
	// encoded is the block as the object and the cache on disk have it, in a bucket.Buffer.
	encoded []byte

	// Cold.mu guards these fields. refs counts the cache in memory, the block's load and its readers.
	refs int
	// spill means that the block must move to the cache on disk if it is evicted from memory, because it
	// was read ahead and no reader has finished it.
	spill bool
}

// newColdBlock verifies a block, and takes over its buffer. The caller has the only reference.
func newColdBlock(o *Object, t *objectTable, i int, encoded []byte) (*coldBlock, error) {
	b, err := o.decodeBlock(&t.blocks[i], encoded)
	if err != nil {
		return nil, err
	}
	return &coldBlock{objectBlock: b, key: blockcache.Key{Object: o.Key, Block: i}, encoded: encoded, refs: 1}, nil
}

// unref drops a reference to each block that is not nil. Cold.mu is held.
func unref(blocks ...*coldBlock) {
	for _, b := range blocks {
		if b == nil {
			continue
		}
		b.refs--
		if b.refs == 0 {
			bucket.Recycle(b.encoded)
		}
	}
}

// release drops a reference to a block. If finished is set, its reader has reached its end.
func (c *Cold) release(b *coldBlock, finished bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b.spill = b.spill && !finished
	unref(b)
}

// block returns block i of an object, which the caller must release. It may use the disk. Errors:
// those of obtain.
func (c *Cold) block(o *Object, t *objectTable, i int, noWait bool) (*coldBlock, error) {
	key := blockcache.Key{Object: o.Key, Block: i}
	for tried := false; ; tried = true {
		c.mu.Lock()
		c.blocksUsedAt = c.o.Clock.Mono()
		c.forgetAhead(key)
		if b, ok := c.blocks.Get(key); ok {
			b.refs++
			c.mu.Unlock()
			return b, nil
		}
		if tried || !c.disk.Has(key) {
			break
		}
		c.mu.Unlock()
		if b, err := newColdBlock(o, t, i, c.disk.Get(key, bucket.Buffer)); err == nil {
			c.keep(b)
			return b, nil
		}
		c.disk.Remove(key) // the cached copy is damaged, so the bucket's replaces it
	}
	l := c.need(o, t, i)
	l.readers++
	c.mu.Unlock()
	err := c.obtain(l, noWait)
	var b *coldBlock
	c.mu.Lock()
	if err == nil && l.blocks[i-l.first] != nil {
		b = l.blocks[i-l.first]
		b.refs++
	}
	l.readers--
	l.releaseBlocks()
	c.mu.Unlock()
	if b == nil && err == nil {
		return c.block(o, t, i, noWait) // read-ahead found it damaged, which a load of its own will report
	}
	return b, err
}

// cache adds a block that has just arrived to the caches.
func (c *Cold) cache(b *coldBlock, l *load) {
	switch {
	case l.inMemory:
		b.spill = true // no other goroutine has the block yet
		c.keep(b)
	case !c.disk.Put(b.key, b.encoded) || l.end-l.first == 1:
		c.keep(b)
	}
}

// keep adds a block to the cache in memory. It may write evicted blocks to the disk.
func (c *Cold) keep(b *coldBlock) {
	var spilled []*coldBlock
	c.mu.Lock()
	c.blocksUsedAt = c.o.Clock.Mono()
	b.refs++
	for _, evicted := range c.blocks.Put(b.key, b, int64(cap(b.encoded)+cap(b.runs)*int(unsafe.Sizeof(Run{})))) {
		if evicted.spill {
			spilled = append(spilled, evicted)
		} else {
			unref(evicted)
		}
	}
	c.mu.Unlock()
	for _, evicted := range spilled {
		c.disk.Put(evicted.key, evicted.encoded)
		c.release(evicted, false)
	}
}

// EvictIdle leaves the blocks in memory to the garbage collector if none was used for a while.
func (c *Cold) EvictIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.o.Clock.Mono()-c.blocksUsedAt >= coldIdleTimeout {
		c.blocks.Shrink(0)
	}
}
