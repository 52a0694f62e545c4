package queues

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Consumers keep their unacknowledged messages when a shard changes its leader. Session leases
// are not in the log, so each node sends the new leader a list of the leases that its clients
// hold. The leader neither delivers nor settles records until it has these lists.

// failoverTimeout bounds how long a new leader waits for the nodes it is connected to.
const failoverTimeout = 1250 * time.Millisecond

// failover is a new leader's wait for the other nodes. It belongs to the shard's loop.
type failover struct {
	// leases are the leases to adopt, by the node whose sessions hold them; 0 is this one.
	leases map[record.NodeID][]sessionLease
	// deferred holds the functions to run, in order, once the leases are adopted.
	deferred []func()
}

// sessionLease is a lease and the session that holds it.
type sessionLease struct {
	lease.Held
	session *Session
}

// sortLeases orders leases, the newest first.
func sortLeases(all []sessionLease) {
	slices.SortStableFunc(all, func(a, b sessionLease) int { return b.Compare(a.ID) })
}

// beginFailover is called when this node begins to lead, before the dispatchers open.
func (q *shardQueues) beginFailover() {
	q.unattached, q.attached = nil, map[record.NodeID]bool{}
	if !q.shard.Shared() && len(q.forwarder.held) == 0 {
		return
	}
	t := &failover{leases: map[record.NodeID][]sessionLease{0: q.forwarder.heldLeases()}}
	q.failover, q.unattached = t, q.shard.Others()
	q.awaitUnknownNodes()
	q.shard.Post(func() { q.shard.Post(q.checkFailover) }) // posted twice, to run after this node's consumers have attached
	q.clock.AfterFunc(failoverTimeout, func() {
		q.shard.Post(func() {
			if q.failover == t {
				q.finishFailover()
			}
		})
	})
}

// unknownNodes stands in shardQueues.unattached for the nodes that this node's metadata may lack.
const unknownNodes record.NodeID = 0

// awaitUnknownNodes keeps strict queues waiting until this node's metadata is current, and then for the
// nodes that it did not know. Such a node may be cut off while its consumers still work on records.
func (q *shardQueues) awaitUnknownNodes() {
	if !q.shard.Shared() {
		return
	}
	term := q.shard.Term()
	q.unattached = append(q.unattached, unknownNodes)
	q.all.node.ReadBarrier(record.MetadataShard, func(err error) {
		q.shard.Post(func() {
			if err != nil || !q.shard.Leads() || q.shard.Term() != term {
				return // the wait ends after newLeaderGrace
			}
			q.unattached = slices.DeleteFunc(q.shard.Others(), func(n record.NodeID) bool { return q.attached[n] })
			q.checkFailover()
			q.eachDispatcher(q.touch)
			q.runTouched()
		})
	})
}

// markAttached notes that a node has attached all its consumers.
func (q *shardQueues) markAttached(node record.NodeID) {
	q.attached[node] = true
	q.unattached = slices.DeleteFunc(q.unattached, func(n record.NodeID) bool { return n == node })
	q.checkFailover()
}

// checkFailover ends the new leader's wait if every connected node has attached.
func (q *shardQueues) checkFailover() {
	if q.failover != nil && !slices.ContainsFunc(q.unattached, q.all.node.Connected) {
		q.finishFailover()
	}
}

// finishFailover adopts the leases (the newer one if a record has two) and
// starts delivering.
func (q *shardQueues) finishFailover() {
	var all []sessionLease
	for _, n := range shard.SortedKeys(q.failover.leases) {
		all = append(all, q.failover.leases[n]...)
	}
	sortLeases(all)
	for _, o := range all {
		if d := q.dispatcherOf(o.Partition); d != nil && !d.queue.suspended() && !fault.On(fault.ForgetLeases) {
			d.Adopt(&d.holder(o.session).Holder, o.Held)
			if !o.session.join(q, d.part.Shard()) { // the session has ended, but its outcomes still apply
				q.afterFailover(func() { q.endSession(o.session) })
			}
		}
	}
	q.eachDispatcher(func(d *dispatcher) {
		d.keepActive()
		d.queue.Use()
	})
	q.forwarder.revoke(q.notHeld(q.failover.leases[0]))
	q.endFailover()
	q.eachDispatcher(q.touch)
	q.runTouched()
}

// endFailover runs the deferred functions, whether this node still leads or
// not.
func (q *shardQueues) endFailover() {
	t := q.failover
	if t == nil {
		return
	}
	q.failover, q.endingFailover = nil, true
	for _, fn := range t.deferred {
		fn()
	}
	q.endingFailover = false
}

// afterFailover runs fn now, or once the new leader has collected the leases
// and consumers.
func (q *shardQueues) afterFailover(fn func()) {
	if t := q.failover; t != nil {
		t.deferred = append(t.deferred, fn)
		return
	}
	fn()
}

// notHeld returns the ids of the given leases that their sessions do not hold under this
// leader.
func (q *shardQueues) notHeld(leases []sessionLease) (ids []LeaseID) {
	for _, o := range leases {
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

// saveLeases records the leases of this node's own sessions for the next leader. Deliveries
// that were never passed to their consumers are requeued, and their credit is returned.
func (d *dispatcher) saveLeases() {
	for _, x := range d.pending.list {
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
		if h.session.remote {
			continue
		}
		for _, x := range d.HeldBy(&h.Holder) {
			d.q.forwarder.hold(h.session, x)
		}
	}
}

// Pause implements shard.PeerHandler. Deliveries stop and the exact delivery position is
// logged, so that the next leader does not flag undelivered records as redelivered.
func (q *shardQueues) Pause(done func()) {
	q.paused = true
	q.eachDispatcher(func(d *dispatcher) {
		d.ShrinkWindow()
		q.report(d)
	})
	q.afterCommit(func(error) { done() })
}

// Resume implements shard.PeerHandler.
func (q *shardQueues) Resume() {
	q.paused = false
	q.eachDispatcher(q.touch)
	q.runTouched()
}
