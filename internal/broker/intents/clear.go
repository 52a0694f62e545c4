package intents

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// clearing is a finished transaction whose records are being deleted.
type clearing struct {
	id     intent.ID
	home   record.ShardID
	others []record.ShardID
	// cleared is called once the intent is gone, and may be nil. If the node stops first, it is never called.
	cleared func()
	// deleted counts the records that are gone. Intents.mu guards it.
	deleted int
}

// clearQueue has the records that are to be cleared in one shard. Intents.mu guards it.
type clearQueue struct {
	waiting []*clearing
	// busy is set from the first record until the queue is empty and no command is in flight.
	busy bool
}

// clear deletes the records of a finished transaction, first in its home shard. The other shards must wait for that:
// without their records, a finisher would repeat their steps.
func (x *Intents) clear(c *clearing) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.enqueueClear(c.home, c)
}

// enqueueClear has a shard clear its record. x.mu is held.
func (x *Intents) enqueueClear(in record.ShardID, c *clearing) {
	q := x.clears[in]
	if q == nil {
		q = new(clearQueue)
		x.clears[in] = q
	}
	q.waiting = append(q.waiting, c)
	if !q.busy {
		x.scheduleClears(in, q)
	}
}

// scheduleClears proposes a queue's records at the next multiple of clearDelay, so that the commands of all shards
// can share a sync. x.mu is held.
func (x *Intents) scheduleClears(in record.ShardID, q *clearQueue) {
	q.busy = len(q.waiting) > 0 && !x.node.Closed()
	if !q.busy {
		return
	}
	x.node.Clock.AfterFunc(clearDelay-x.node.Clock.Mono()%clearDelay, func() {
		x.mu.Lock()
		batch := q.waiting
		q.waiting = nil
		x.mu.Unlock()
		ids := make([]intent.ID, len(batch))
		for i, c := range batch {
			ids[i] = c.id
		}
		x.propose(in, &intent.Clear{IDs: ids}, func(_ *intent.Record, err error) { x.endClears(in, q, batch, err) })
	})
}

// endClears continues after a shard's command, and repeats that after an error.
func (x *Intents) endClears(in record.ShardID, q *clearQueue, batch []*clearing, err error) {
	x.mu.Lock()
	if err != nil {
		q.waiting, batch = append(batch, q.waiting...), nil
	}
	for _, c := range batch {
		c.deleted++
		if c.deleted > len(c.others) {
			delete(x.active, c.id)
		} else if in == c.home {
			for _, other := range c.others {
				x.enqueueClear(other, c)
			}
		}
	}
	x.scheduleClears(in, q)
	x.mu.Unlock()
	for _, c := range batch {
		if in == c.home && c.cleared != nil {
			c.cleared()
		}
	}
}
