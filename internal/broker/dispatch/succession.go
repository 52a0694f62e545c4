package dispatch

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Consumers keep their unacknowledged messages when a shard changes its leader. Leases
// are not in the log, so each node tells the new leader what its clients hold, and the
// leader decides nothing about any record until it has heard them.

// takeoverTime bounds how long a new leader waits for the nodes it is connected to.
const takeoverTime = 1250 * time.Millisecond

// takeover is a new leader's wait for the other nodes. It belongs to the shard's loop.
type takeover struct {
	// offers are the leases to adopt, by the node whose sessions hold them; 0 is this one.
	offers map[record.NodeID][]offer
	// deferred runs, in order, once the leases are adopted.
	deferred []func()
}

// offer is a lease that a session holds.
type offer struct {
	lease.Held
	session *Session
}

// beginTakeover is called when this node begins to lead, before the dispatchers open.
func (q *shardQueues) beginTakeover() {
	q.unheard = nil
	if !q.shard.Shared() && len(q.away.held) == 0 {
		return
	}
	t := &takeover{offers: map[record.NodeID][]offer{0: q.away.offers()}}
	q.takeover, q.unheard = t, q.shard.Others()
	q.shard.Post(func() { q.shard.Post(q.reviewTakeover) }) // after this node's consumers, which are posted next
	q.clock.AfterFunc(takeoverTime, func() {
		q.shard.Post(func() {
			if q.takeover == t {
				q.finishTakeover()
			}
		})
	})
}

// heard notes that a node has attached all its consumers.
func (q *shardQueues) heard(node record.NodeID) {
	q.unheard = slices.DeleteFunc(q.unheard, func(n record.NodeID) bool { return n == node })
	q.reviewTakeover()
}

// reviewTakeover ends the wait if no connected node is missing.
func (q *shardQueues) reviewTakeover() {
	if q.takeover != nil && !slices.ContainsFunc(q.unheard, q.all.node.Reaches) {
		q.finishTakeover()
	}
}

// finishTakeover adopts the leases (the newer one if a record has two) and
// starts delivering.
func (q *shardQueues) finishTakeover() {
	var all []offer
	for _, n := range shard.SortedKeys(q.takeover.offers) {
		all = append(all, q.takeover.offers[n]...)
	}
	slices.SortStableFunc(all, func(a, b offer) int { return b.Compare(a.ID) })
	for _, o := range all {
		if d := q.dispatcherOf(o.Partition); d != nil && !fault.On(fault.ForgetLeases) {
			d.Adopt(&d.holder(o.session).Holder, o.Held)
			if !o.session.joins(q, d.part.Shard()) { // it has ended, but its verdicts still count
				q.afterTakeover(func() { q.endSession(o.session) })
			}
		}
	}
	q.eachDispatcher(func(d *dispatcher) {
		d.keepActive()
		d.queue.Use()
		q.touch(d)
	})
	q.away.lose(q.notHeld(q.takeover.offers[0]))
	q.endTakeover()
	q.settle()
}

// endTakeover runs the deferred functions, whether this node still leads or
// not.
func (q *shardQueues) endTakeover() {
	t := q.takeover
	if q.takeover = nil; t != nil {
		for _, fn := range t.deferred {
			fn()
		}
	}
}

// afterTakeover runs fn now, or once the new leader has collected the leases
// and consumers.
func (q *shardQueues) afterTakeover(fn func()) {
	if t := q.takeover; t != nil {
		t.deferred = append(t.deferred, fn)
		return
	}
	fn()
}

// notHeld returns the leases that their sessions do not have under this leader.
func (q *shardQueues) notHeld(offers []offer) (ids []LeaseID) {
	for _, o := range offers {
		if _, ok := q.describeLease(o.session, o.ID); !ok {
			ids = append(ids, o.ID)
		}
	}
	return ids
}

// describeLease returns a lease that a session has at a dispatcher of this node.
func (q *shardQueues) describeLease(s *Session, id LeaseID) (lease.Held, bool) {
	d := q.dispatcherOf(id.Partition)
	if d == nil || d.holders[s.number] == nil {
		return lease.Held{}, false
	}
	return d.Describe(&d.holders[s.number].Holder, id)
}

// eachDispatcher calls fn in a deterministic order.
func (q *shardQueues) eachDispatcher(fn func(*dispatcher)) {
	for _, set := range q.state.All() {
		if d := q.dispatcherOf(set.ID()); d != nil {
			fn(d)
		}
	}
}

// keepActive lets the single active consumer of the previous leader stay the active one.
func (d *dispatcher) keepActive() {
	if d.SingleActive() != nil {
		d.Promote(slices.MaxFunc(d.Consumers(), func(a, b *lease.Consumer) int {
			return a.User.(*Consumer).latest.Compare(b.User.(*Consumer).latest)
		}))
	}
}

// saveLeases notes, for the next leader, what this node's own sessions hold. Deliveries
// that were never handed over go back, and so does their credit.
func (d *dispatcher) saveLeases() {
	for _, x := range d.handovers.list {
		for i := range x.deliveries {
			if h := x.holder(); h != nil {
				d.Settle(h, x.deliveries[i].Lease, lease.Release)
			}
		}
		if x.consumer != nil {
			d.Grant(&x.consumer.lease, int64(len(x.deliveries)))
		}
	}
	for _, h := range d.holders {
		if h.session.guest {
			continue
		}
		for _, x := range d.HeldBy(&h.Holder) {
			d.q.away.hold(h.session, x)
		}
	}
}

// Pause implements shard.Talker. Deliveries stop and the log learns how far
// they went, so that the next leader does not flag undelivered records as
// redelivered.
func (q *shardQueues) Pause(done func()) {
	q.paused = true
	q.eachDispatcher(func(d *dispatcher) {
		d.Narrow()
		q.report(d)
	})
	q.tell(func(error) { done() })
}

// Resume implements shard.Talker.
func (q *shardQueues) Resume() {
	q.paused = false
	q.eachDispatcher(q.touch)
	q.settle()
}
