package queues

import (
	"sync/atomic"
	"time"
	"weak"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// idleExpiry is the state for deleting an unused queue (x-expires). Every node runs a timer for
// the queue, but the shard's leader decides: it sees every use, and measures idle time from no
// earlier than the start of its leadership. Only a committed command deletes the queue.
type idleExpiry struct {
	// after is the idle time in ms after which the queue is deleted; 0 means no limit.
	after atomic.Int64
	// used is the monotonic time of the queue's last use.
	used atomic.Int64
	// timer numbers the latest chain of checks. Earlier chains end at their next check.
	timer atomic.Uint32
}

// Use marks the queue as used, which postpones its expiry. Any goroutine may call it.
func (q *Queue) Use() {
	q.idle.used.Store(int64(q.owner.clock.Mono()))
	if q.idle.after.Load() > 0 && q.owner.shard.Shared() && !q.owner.shard.Leads() {
		q.owner.shard.Post(func() { q.owner.forwarder.send(reqUse, 0, codec.AppendUvarint(nil, q.part.ID())) })
	}
}

// lastConsumerGone is called on the shard's loop: an auto-delete queue is
// deleted when its last consumer leaves.
func (q *Queue) lastConsumerGone() {
	q.Use()
	if d := q.Definition(); d != nil && d.AutoDelete {
		q.owner.all.deleteUnused(q, nil)
	}
}

// watchExpiry sets a timer for a queue that expires when it is not used.
func (x *Queues) watchExpiry(q *Queue, encoded []byte) {
	settings, err := lease.DecodeSettings(encoded)
	switch {
	case err != nil:
	case q.owner.shard.Remote():
		q.publishSettings(settings)
	case atomicptr.Load(&q.settings) == nil:
		atomicptr.Store(&q.announcedSettings, settings)
	}
	if err != nil || settings.Expires <= 0 {
		q.idle.after.Store(0)
		return
	}
	was := q.idle.after.Swap(settings.Expires)
	if was == 0 {
		q.Use()
	}
	if was == 0 || settings.Expires < was { // a running timer would come too late
		x.scheduleExpiryCheck(q, q.idle.timer.Add(1), settings.Expires)
	}
}

// scheduleExpiryCheck schedules a queue's expiry check after the given number of ms.
func (x *Queues) scheduleExpiryCheck(q *Queue, timer uint32, after int64) {
	waiting := weak.Make(q) // a timer of hours must not hold a stopped server in memory
	x.node.Clock.AfterFunc(time.Duration(after)*time.Millisecond, func() {
		if q := waiting.Value(); q != nil {
			x := q.owner.all
			x.definitions.Post(func() { x.checkExpiry(q, timer) })
		}
	})
}

// checkExpiry deletes a queue that has been idle long enough, and schedules the next
// check.
func (x *Queues) checkExpiry(q *Queue, timer uint32) {
	after := q.idle.after.Load()
	if timer != q.idle.timer.Load() {
		return
	}
	if after == 0 || q.Deleted() || x.node.Closed() {
		q.idle.after.Store(0) // a return from the trash starts a new chain
		return
	}
	if q.Stats().Consumers > 0 || !q.decidesExpiry() || x.definitions.HoldsExpiry() || q.part.MirrorRefusal() != nil {
		q.idle.used.Store(int64(x.node.Clock.Mono()))
	}
	used := q.idle.used.Load()
	idle := (int64(x.node.Clock.Mono()) - used) / int64(time.Millisecond)
	if t := q.Topic(); t != nil && t.Mirror.Phase == topic.Opened { // clients get the whole time to come to a copy
		idle = min(idle, max(x.node.Clock.Now().UnixMilli()-int64(t.Mirror.Since), 0))
	}
	if idle >= after {
		x.deleteUnused(q, func() bool { return q.idle.used.Load() != used })
		idle = 0
	}
	x.scheduleExpiryCheck(q, timer, after-idle)
}

// deleteUnused deletes a queue unless it has gained a consumer, or used, which may be nil, reports another
// use. A failed deletion is retried only when the queue next loses its last consumer or expires.
func (x *Queues) deleteUnused(q *Queue, used func() bool) {
	t := q.Topic()
	if q.part.MirrorRefusal() != nil {
		return
	}
	deletion := topic.DeleteSealed{UUID: t.UUID, Count: t.Settings.TrashCount}
	if fault.On(fault.ExpireByOwnCount) {
		Hooks{x}.Seal(shard.NoClient, q, DeleteIf{}, deletion, func(Contents, error) {})
		return
	}
	q.seal(&sealRequest{DeleteIf{Unused: true}, deletion, used}, func(had Contents, err error) {
		if err == nil && used != nil && had.Held > 0 {
			x.node.Log.Info("an unused queue has expired with its messages",
				"vhost", route.TenantName(t.Tenant), "queue", t.Name, "messages", had.Held)
		}
	})
}

// decidesExpiry reports whether this node knows of every use of the queue.
func (q *Queue) decidesExpiry() bool {
	return q.owner.shard.Leads() || fault.On(fault.ExpireByOwnCount)
}

// orphanTimeout is how long an auto-delete queue waits under a new leader for its previous
// consumers: their node may be temporarily cut off, or gone.
const orphanTimeout = 30 * time.Second

// awaitConsumers starts the orphanTimeout of an auto-delete queue. It is called on the shard's
// loop when this node becomes leader.
func (q *Queue) awaitConsumers() {
	if d := q.Definition(); q.stats.consumers.Swap(0) > 0 && d != nil && d.AutoDelete {
		q.owner.clock.AfterFunc(orphanTimeout, func() { q.owner.all.deleteUnused(q, nil) })
	}
}
