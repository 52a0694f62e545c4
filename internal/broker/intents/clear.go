package intents

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// clearQueue has the records that are to be cleared in one shard. Intents.mu guards it.
type clearQueue struct {
	ids  []intent.ID
	done []func(error)
	// busy is set from the first id until the queue is empty and no command is in flight.
	busy bool
}

// clear deletes the records of a finished transaction, and calls cleared once the intent is gone. The other shards
// must wait for that: without their records, a finisher would repeat their steps.
func (x *Intents) clear(id intent.ID, home record.ShardID, others []record.ShardID, cleared func()) {
	x.enqueueClear(home, id, func(error) {
		cleared()
		done := shard.Gather(len(others), func(error) { x.deactivate(id) })
		for _, other := range others {
			x.enqueueClear(other, id, done)
		}
	})
}

// enqueueClear calls done with nil once a shard has cleared a record. If the node stops first, it never does.
func (x *Intents) enqueueClear(in record.ShardID, id intent.ID, done func(error)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	q := x.clears[in]
	if q == nil {
		q = new(clearQueue)
		x.clears[in] = q
	}
	if q.ids, q.done = append(q.ids, id), append(q.done, done); !q.busy {
		x.scheduleClears(in, q)
	}
}

// scheduleClears proposes a queue's ids after clearDelay. x.mu is held.
func (x *Intents) scheduleClears(in record.ShardID, q *clearQueue) {
	if q.busy = len(q.ids) > 0 && !x.node.Closed(); !q.busy {
		return
	}
	x.node.Clock.AfterFunc(clearDelay, func() {
		x.mu.Lock()
		ids, done := q.ids, q.done
		q.ids, q.done = nil, nil
		x.mu.Unlock()
		x.propose(in, &intent.Clear{IDs: ids}, func(_ *intent.Record, err error) {
			x.mu.Lock()
			if err != nil {
				q.ids, q.done, done = append(ids, q.ids...), append(done, q.done...), nil
			}
			x.scheduleClears(in, q)
			x.mu.Unlock()
			for _, cleared := range done {
				cleared(nil)
			}
		})
	})
}
