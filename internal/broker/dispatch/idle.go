package dispatch

import (
	"sync/atomic"
	"time"
	"weak"

	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// idleness is the state for a queue's expiry (x-expires). All nodes watch a
// queue, but the shard's leader decides: it sees every use, and counts from
// when it began to lead. Only a committed command deletes the queue.
type idleness struct {
	// after is for how many ms the queue may be unused, 0 for ever.
	after atomic.Int64
	// used is when it was last used, on the monotonic clock.
	used atomic.Int64
	// watched is set while an expiry timer runs.
	watched atomic.Bool
}

// Use notes that the queue is used, so that it does not expire. Any goroutine.
func (q *Queue) Use() {
	q.idle.used.Store(int64(q.of.clock.Mono()))
	if q.idle.after.Load() > 0 && q.of.shard.Shared() && !q.of.shard.Leads() {
		q.of.shard.Post(func() { q.of.away.say(askUse, 0, codec.AppendUvarint(nil, q.part.ID())) })
	}
}

// lastConsumerGone is called on the shard's loop: an auto-delete queue is
// deleted when its last consumer leaves.
func (q *Queue) lastConsumerGone() {
	q.Use()
	if d := q.Definition(); d != nil && d.AutoDelete {
		q.of.all.deleteUnused(q)
	}
}

// watch sets a timer for a queue that expires when it is not used.
func (x *Queues) watch(q *Queue, encoded []byte) {
	settings, err := lease.DecodeSettings(encoded)
	if err == nil && q.settings.Load() == nil {
		q.announced.Store(settings)
	}
	if err != nil || settings.Expires <= 0 {
		q.idle.after.Store(0)
		return
	}
	q.idle.after.Store(settings.Expires)
	if !q.idle.watched.Swap(true) {
		q.Use()
		x.lookAt(q, settings.Expires)
	}
}

// lookAt schedules a queue's expiry check after the given number of ms.
func (x *Queues) lookAt(q *Queue, after int64) {
	waiting := weak.Make(q) // a timer of hours must not hold a stopped server in memory
	x.node.Clock.AfterFunc(time.Duration(after)*time.Millisecond, func() {
		if q := waiting.Value(); q != nil {
			x := q.of.all
			x.definitions.Post(func() { x.look(q) })
		}
	})
}

// look deletes a queue that has been idle long enough, and schedules the next
// check.
func (x *Queues) look(q *Queue) {
	after := q.idle.after.Load()
	if after == 0 || q.Deleted() || x.node.Closed() {
		q.idle.watched.Store(false)
		return
	}
	if q.Stats().Consumers > 0 || !q.decides() {
		q.idle.used.Store(int64(x.node.Clock.Mono()))
	}
	idle := (int64(x.node.Clock.Mono()) - q.idle.used.Load()) / int64(time.Millisecond)
	if idle >= after {
		x.deleteUnused(q)
		idle = 0
	}
	x.lookAt(q, after-idle)
}

// deleteUnused deletes a queue unless it has gained a consumer. A failed
// deletion is retried only when the queue next loses its last consumer or
// expires.
func (x *Queues) deleteUnused(q *Queue) {
	t := q.Topic()
	if !q.of.shard.Shared() || fault.On(fault.ExpireByOwnCount) {
		x.definitions.DeleteUnused(t, func() bool { return q.Stats().Consumers > 0 })
		return
	}
	// A deposed leader knows nothing of its successor's consumers.
	q.of.shard.ConfirmLead(func(err error) {
		if err == nil && q.of.takeover == nil {
			x.definitions.DeleteUnused(t, func() bool { return !q.decides() || q.Stats().Consumers > 0 })
		}
	})
}

// decides reports whether this node knows of every use of the queue.
func (q *Queue) decides() bool { return q.of.shard.Leads() || fault.On(fault.ExpireByOwnCount) }

// orphanTime is how long an auto-delete queue waits under a new leader for the consumers
// that it had: their node may be cut off for a while, or gone.
const orphanTime = 30 * time.Second

// awaitConsumers is called on the shard's loop when this node begins to lead.
func (q *Queue) awaitConsumers() {
	if d := q.Definition(); q.stats.consumers.Swap(0) > 0 && d != nil && d.AutoDelete {
		q.of.clock.AfterFunc(orphanTime, func() { q.of.all.deleteUnused(q) })
	}
}
