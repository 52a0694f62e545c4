package queues

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// deadLetterPatience is how long an empty Receive waits for its dead letters, whose target may be unavailable.
const deadLetterPatience = time.Second

// deadWaiter waits until a queue's dead letters have been moved, up to the sequence number in
// its field last.
type deadWaiter struct {
	last uint64
	done func(error)
}

// DeadLettersMoved calls done once the queues' current dead letters have reached their
// targets, so that the client which caused them finds them there. It waits for at most
// one transfer per queue, and not for a failed one. done runs immediately or on a
// shard's loop. Any goroutine may call it.
func (x *Queues) DeadLettersMoved(queues []record.PartitionID, done func()) {
	all := shard.Gather(len(queues), func(error) { done() })
	for _, id := range queues {
		q := x.shardOf(id)
		if q == nil {
			all(nil)
			continue
		}
		q.shard.Post(func() { q.waitForDead(id, all) })
	}
}

// answerAfterDeadLetters gives a Receive its empty answer once the records that it has dead-lettered are in
// their targets, where its client may look next, or after deadLetterPatience.
func (d *dispatcher) answerAfterDeadLetters(g *request) {
	q, id, answered := d.q, d.part.ID(), false
	answer := func(error) {
		if !answered {
			answered = true
			g.answer(nil, nil)
		}
	}
	if g.patience != nil {
		g.patience.Stop()
	}
	g.patience = q.clock.AfterFunc(deadLetterPatience, func() { q.shard.Post(func() { answer(nil) }) })
	q.shard.Post(func() { q.waitForDead(id, answer) }) // after the dispatcher has reported its decisions
}

// waitForDead calls done once the present dead letters of a queue are moved.
func (q *shardQueues) waitForDead(id record.PartitionID, done func(error)) {
	if !q.shard.Leads() {
		done(nil)
		return
	}
	q.afterCommit(func(error) { // wait until pending dead-lettering is applied
		d := q.dispatcherOf(id)
		if d == nil || d.closed {
			done(nil)
			return
		}
		deaths := d.Set().Deaths(0, maxDeadLetters+1)
		if n := len(deaths); n > 0 && n <= maxDeadLetters {
			d.deadWaiters = append(d.deadWaiters, deadWaiter{deaths[n-1].Number, done})
			return
		}
		done(nil)
	})
}

// notifyWaiters answers the waiters whose dead letters have been moved.
func (d *dispatcher) notifyWaiters() {
	if len(d.deadWaiters) == 0 {
		return
	}
	first := d.Set().Deaths(0, 1)
	kept := d.deadWaiters[:0]
	for _, m := range d.deadWaiters {
		if len(first) > 0 && first[0].Number <= m.last {
			kept = append(kept, m)
			continue
		}
		m.done(nil)
	}
	clear(d.deadWaiters[len(kept):])
	d.deadWaiters = kept
}

// notifyAllWaiters answers all waiters early, because the transfer is delayed.
func (d *dispatcher) notifyAllWaiters() {
	waiters := d.deadWaiters
	d.deadWaiters = nil
	for _, m := range waiters {
		m.done(nil)
	}
}
