package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/blockcache"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// load fetches the table of an object, or some consecutive blocks. It is queued, then runs, then
// is done. A reader that waits runs the load itself if it can, which saves a goroutine switch and
// lets a simulator do without goroutines.
type load struct {
	cold   *Cold
	object Object
	// The load is for the blocks [first, end) of this table. If first is tableBlock, the load
	// sets the table.
	table      *objectTable
	first, end int
	timer      clock.Timer
	// inMemory marks read-ahead that avoids the cache on disk.
	inMemory bool

	// Cold.mu guards these fields. needed means that a reader has asked for the load, and
	// scheduled that a worker was started for it. cancel is set when the load starts to run.
	needed, scheduled bool
	cancel            context.CancelFunc
	callbacks         []func()
	finished          bool
	// readers counts the readers that may still take one of the blocks.
	readers int
	// interrupted is the cause that was given to Cold.Interrupt, or nil.
	interrupted error

	// The results are valid once done is closed. An element of blocks is nil if it is damaged.
	done   chan struct{}
	blocks []*coldBlock
	err    error
}

func (l *load) key(block int) blockcache.Key {
	return blockcache.Key{Object: l.object.Key, Block: block}
}

// size returns the bytes that the load fetches. For a table it is an estimate.
func (l *load) size() int64 {
	if l.first == tableBlock {
		return objectTailBytes
	}
	last := &l.table.blocks[l.end-1]
	return int64(last.pos + last.size - l.table.blocks[l.first].pos)
}

// releaseBlocks drops the load's references to its blocks once nobody can take them. Cold.mu is held.
func (l *load) releaseBlocks() {
	if l.finished && l.readers == 0 {
		unref(l.blocks...)
		l.blocks = nil
	}
}

// need returns the load for a table or a block that a reader needs now. c.mu is held.
func (c *Cold) need(o *Object, t *objectTable, block int) *load {
	if c.closed {
		l := &load{done: make(chan struct{}), err: ErrClosed}
		close(l.done)
		return l
	}
	l := c.loads[blockcache.Key{Object: o.Key, Block: block}]
	if l == nil {
		l = c.queue(o, t, block, block+1)
	}
	l.needed = true
	if removeLoad(&c.speculative, l) {
		c.needed, l.scheduled = append(c.needed, l), false // its worker may have left it for later
	}
	return l
}

// queue adds a load to the queue of read-ahead. c.mu is held.
func (c *Cold) queue(o *Object, t *objectTable, first, end int) *load {
	l := &load{cold: c, object: *o, table: t, first: first, end: end, done: make(chan struct{})}
	for i := first; i < end; i++ {
		c.loads[l.key(i)] = l
	}
	c.speculative = append(c.speculative, l)
	l.timer = c.o.Clock.AfterFunc(loadTimeout, l.abort)
	return l
}

// removeLoad removes a load from a list, and reports whether it was there.
func removeLoad(list *[]*load, l *load) bool {
	i := slices.Index(*list, l)
	if i >= 0 {
		*list = slices.Delete(*list, i, i+1)
	}
	return i >= 0
}

// schedule reports whether the caller must start a worker for a load.
func (c *Cold) schedule(l *load) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !l.scheduled && l.cancel == nil
	l.scheduled = true
	return first
}

// work runs queued loads until none may start.
func (c *Cold) work() {
	for {
		c.mu.Lock()
		l := c.next()
		if l == nil || !c.admit(l) {
			c.mu.Unlock()
			return
		}
		l.run()
	}
}

// next returns the queued load whose turn it is, or nil if none has a free slot. c.mu is held.
func (c *Cold) next() *load {
	switch {
	case c.closed:
	case len(c.needed) > 0 && len(c.active) < maxLoads:
		return c.needed[0]
	case len(c.speculative) > 0 && len(c.active) < maxLoads/2:
		return c.speculative[0]
	}
	return nil
}

// await returns the load's error when it is done.
func (l *load) await() error {
	c := l.cold
	c.mu.Lock()
	if !c.closed && len(c.active) < maxLoads && slices.Contains(c.needed, l) && c.admit(l) {
		l.run()
		c.mu.Lock()
		more := c.next() != nil // a load may be waiting for the slot
		c.mu.Unlock()
		if more {
			c.o.Background(c.work)
		}
	} else {
		c.mu.Unlock()
	}
	<-l.done
	return l.err
}

// notify arranges for fn to be called when the load is done, or returns false if it is done.
func (l *load) notify(fn func()) bool {
	l.cold.mu.Lock()
	defer l.cold.mu.Unlock()
	if !l.finished {
		l.callbacks = append(l.callbacks, fn)
	}
	return !l.finished
}

// dequeue removes the load from its queue, and reports whether it was queued. Cold.mu is held.
func (l *load) dequeue() bool {
	return removeLoad(&l.cold.needed, l) || removeLoad(&l.cold.speculative, l)
}

// abort ends a load that has timed out or is interrupted.
func (l *load) abort() {
	l.cold.mu.Lock()
	queued, cancel := l.dequeue(), l.cancel
	l.cold.mu.Unlock()
	if queued {
		l.finish(0, context.Canceled)
	} else if cancel != nil {
		cancel()
	}
}

// run performs a queued load. It is called with Cold.mu held, and releases it.
func (l *load) run() {
	c := l.cold
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l.dequeue()
	l.cancel, c.active = cancel, append(c.active, l)
	c.running.Add(1)
	defer c.running.Done()
	c.mu.Unlock()
	if l.first == tableBlock {
		l.finish(l.fetchTable(ctx))
	} else {
		l.finish(l.fetchBlocks(ctx))
	}
}

func (l *load) fetchTable(ctx context.Context) (bytes int, err error) {
	o := &l.object
	l.table, err = o.readTable(func(pos int64) ([]byte, error) {
		data, err := l.cold.fetch(ctx, o, pos, int64(o.Size)-pos)
		bytes += len(data)
		return data, err
	})
	if err == nil {
		l.cold.keepTable(o.Key, l.table)
	}
	return bytes, err
}

// fetchBlocks caches the intact blocks. Only a load of one block fails because of damage, so
// that a damaged block does not make its neighbors unreadable.
func (l *load) fetchBlocks(ctx context.Context) (bytes int, err error) {
	c, infos := l.cold, l.table.blocks[l.first:l.end]
	start := infos[0].pos
	data, err := c.fetch(ctx, &l.object, int64(start), l.size())
	if err != nil {
		return 0, err
	}
	defer bucket.Recycle(data)
	l.blocks = make([]*coldBlock, len(infos))
	for i := range infos {
		// Each block gets a buffer of its own, because the blocks are evicted one by one.
		encoded := append(bucket.Buffer(int(infos[i].size)), data[infos[i].pos-start:][:infos[i].size]...)
		l.blocks[i], err = newColdBlock(&l.object, l.table, l.first+i, encoded)
		if err == nil {
			c.cache(l.blocks[i], l)
		} else if len(infos) == 1 {
			return 0, err
		}
	}
	return len(data), nil
}

// finish publishes the outcome of a load. The error of a load that a reader needed is
// remembered for a moment: a reader that did not wait must get it at its next attempt.
func (l *load) finish(bytes int, err error) {
	c := l.cold
	c.mu.Lock()
	l.timer.Stop()
	removeLoad(&c.active, l)
	l.err, l.finished = c.explain(l, err), true
	callbacks, report := l.callbacks, false
	l.callbacks = nil
	switch {
	case err == nil:
		c.status.Loads++
		c.status.LoadedBytes += uint64(bytes)
		l.forget()
	case l.needed && !c.closed:
		report = c.noteFailure(l.err)
		c.o.Clock.AfterFunc(loadRetryDelay, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			l.forget()
		})
	default:
		l.forget()
	}
	l.releaseBlocks()
	close(l.done)
	c.mu.Unlock()
	if report {
		c.o.Logger.Error("tiered records cannot be read", "object", l.object.Key, "error", l.err)
	}
	for _, fn := range callbacks {
		fn()
	}
}

// forget lets the next reader start a new load. Cold.mu is held.
func (l *load) forget() {
	for i := l.first; i < l.end; i++ {
		delete(l.cold.loads, l.key(i))
	}
}

// explain turns the failure of a load into the error for its readers. c.mu is held.
func (c *Cold) explain(l *load, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrDamaged):
		return err
	case c.closed:
		return ErrClosed
	case l.interrupted != nil:
		err = l.interrupted
	case errors.Is(err, context.Canceled): // not wrapped, because the reader has canceled nothing
		return fmt.Errorf("%w: the object %s did not arrive within %v", ErrBucket, l.object.Key, loadTimeout)
	}
	return fmt.Errorf("%w: %w", ErrBucket, err)
}

// noteFailure counts a failure, and reports whether to log it. c.mu is held.
func (c *Cold) noteFailure(err error) bool {
	c.status.Failures++
	c.status.LastError, c.status.LastErrorAt = err, c.o.Clock.Now()
	now := c.o.Clock.Mono()
	if now < c.nextLogAt {
		return false
	}
	c.nextLogAt = now + loadLogInterval
	return true
}

// aheadBlock is a block that was read ahead at a time of the monotonic clock.
type aheadBlock struct {
	size int64
	at   time.Duration
}

// readAhead starts to load the blocks that follow a block which a reader has finished.
// objects[0] holds that block, and the others follow it. The amount is twice the run of cached
// blocks that the reader has left behind, so it grows for a sequential reader and needs no state.
func (c *Cold) readAhead(objects []Object, finished int, filter uint64) {
	c.mu.Lock()
	queued := len(c.speculative)
	if !c.closed {
		c.queueAhead(objects, finished, filter)
	}
	queued = len(c.speculative) - queued
	c.mu.Unlock()
	for range queued {
		c.o.Background(c.work)
	}
}

// queueAhead is readAhead with c.mu held. It skips the blocks that have none of the priorities in
// filter.
func (c *Cold) queueAhead(objects []Object, finished int, filter uint64) {
	left, group := int64(minReaderAhead), c.aheadGroup()
	for i := finished - 1; left < maxReaderAhead && i >= 0 && c.cached(blockcache.Key{Object: objects[0].Key, Block: i}); i-- {
		left += 2 * objectBlockBytes
	}
	for n, from := 0, finished+1; n < len(objects) && left > 0; n, from = n+1, 0 {
		o := &objects[n]
		t, ok := c.tables.Get(o.Key)
		if !ok {
			if c.loads[blockcache.Key{Object: o.Key, Block: tableBlock}] == nil {
				c.queue(o, nil, tableBlock, tableBlock+1)
			}
			left -= int64(o.Size)
			continue
		}
		// Groups are aligned and are never cut short, so that each request is of full size.
		for from < len(t.blocks) && left > 0 {
			end := min(from-from%group+group, len(t.blocks))
			left -= int64(t.blocks[end-1].pos + t.blocks[end-1].size - t.blocks[from].pos)
			if !c.queueGroup(o, t, from, end, filter) {
				return
			}
			from = end
		}
	}
}

// queueGroup queues the first run of missing blocks in [first, end). It returns false if the node
// has read enough ahead. c.mu is held.
func (c *Cold) queueGroup(o *Object, t *objectTable, first, end int, filter uint64) bool {
	missing := func(i int) bool {
		key := blockcache.Key{Object: o.Key, Block: i}
		_, tried := c.ahead[key]
		return t.blocks[i].priorities&filter != 0 && !tried && c.loads[key] == nil && !c.cached(key)
	}
	for first < end && !missing(first) {
		first++
	}
	last, bytes := first, int64(0)
	for ; last < end && missing(last); last++ {
		bytes += int64(t.blocks[last].size)
	}
	if first == last {
		return true
	}
	if !c.roomAhead(bytes) {
		return false
	}
	for i := first; i < last; i++ {
		c.ahead[blockcache.Key{Object: o.Key, Block: i}] = aheadBlock{int64(t.blocks[i].size), c.o.Clock.Mono()}
	}
	c.aheadBytes += bytes
	c.queue(o, t, first, last).inMemory = c.givingWay()
	return true
}

// cached reports whether a block is in memory or on disk. c.mu is held.
func (c *Cold) cached(key blockcache.Key) bool { return c.blocks.Has(key) || c.disk.Has(key) }

// roomAhead reports whether the node may read more bytes ahead. Read-ahead gets half of the cache,
// so that it does not evict blocks before they are used. c.mu is held.
func (c *Cold) roomAhead(bytes int64) bool {
	limit := min(max(c.disk.Limit(), coldBlockMemory)/2, maxNodeAhead)
	if c.aheadBytes+bytes > limit {
		now := c.o.Clock.Mono()
		for key, b := range c.ahead {
			if now-b.at >= aheadLifetime {
				c.forgetAhead(key)
			}
		}
	}
	return c.aheadBytes+bytes <= limit
}

// forgetAhead stops counting a block as read ahead. c.mu is held.
func (c *Cold) forgetAhead(key blockcache.Key) {
	c.aheadBytes -= c.ahead[key].size
	delete(c.ahead, key)
}
