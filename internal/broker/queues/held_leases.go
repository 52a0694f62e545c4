package queues

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Each node records the leases that its sessions hold, so that any leader can learn them. All
// code in this file runs on the shard's loop.

// heldLease is a lease that one of this node's sessions holds.
type heldLease struct {
	lease.Held
	// hasOutcome is set while the session's outcome is not known to be committed.
	hasOutcome bool
}

// heldOf describes the lease of a delivery.
func heldOf(d *Delivery, q *Queue) lease.Held {
	f := foundOf(&d.Record, q.Settings())
	return lease.Held{ID: d.Lease, Size: f.Size, Group: f.Group, Priority: d.Priority, Attempts: d.Attempts}
}

// hold records a lease of a session.
func (f *forwarder) hold(s *Session, x lease.Held) {
	if f.held[s] == nil {
		f.held[s] = map[LeaseID]heldLease{}
	}
	f.held[s][x.ID] = heldLease{Held: x}
}

// drop forgets leases of a session.
func (f *forwarder) drop(s *Session, ids []LeaseID) {
	held := f.held[s]
	for _, id := range ids {
		delete(held, id)
	}
	if len(held) == 0 {
		delete(f.held, s)
	}
}

// heldLeases lists all leases, in a deterministic order.
func (f *forwarder) heldLeases() (all []sessionLease) {
	for s, held := range f.held {
		for _, x := range held {
			all = append(all, sessionLease{x.Held, s})
		}
	}
	slices.SortFunc(all, func(x, y sessionLease) int { return cmp.Or(cmp.Compare(x.Partition, y.Partition), x.Compare(y.ID)) })
	return all
}

// settle applies a session's outcome to leases. The leases count as held until the outcome is
// committed, so that it can be repeated to the next leader. annotations are as for shardQueues.annotate.
func (f *forwarder) settle(s *Session, v Outcome, ids []LeaseID, annotations []byte, done func(error)) {
	q := f.q
	if !q.shard.Shared() && len(f.held) == 0 {
		if done == nil {
			q.annotate(s, ids, annotations)
			q.applyOutcomes(s, v, ids)
		} else {
			q.commitOutcomes(s, v, ids, annotations, true, done)
		}
		return
	}
	for _, id := range ids {
		if x, ok := q.describeLease(s, id); ok {
			f.hold(s, x)
		}
		if x, ok := f.held[s][id]; ok {
			f.held[s][id] = heldLease{x.Held, true}
		}
	}
	c := &call{typ: reqSettle, body: appendLeases(codec.AppendBool(append(codec.AppendUvarint(nil, s.number), byte(v)), done != nil), ids)}
	if annotations != nil {
		c.body = codec.AppendBytes(c.body, annotations)
	}
	c.background = done == nil
	c.done = func(_ *codec.Reader, err error) {
		f.drop(s, ids)
		if done != nil {
			done(err)
		}
	}
	c.local = func() {
		n := f.track(c)
		q.commitOutcomes(s, v, ids, annotations, done != nil, func(err error) {
			if f.calls[n] == c && !isNotLeader(err) {
				delete(f.calls, n)
				c.done(nil, err)
			}
		})
	}
	f.run(c)
}

// revoke forgets leases whose records go to other consumers. If a record must not have
// two owners, the consumer that works on it is cancelled.
func (f *forwarder) revoke(ids []LeaseID) {
	lost := make(map[LeaseID]bool, len(ids))
	for _, id := range ids {
		lost[id] = true
	}
	for _, o := range f.heldLeases() {
		if !lost[o.ID] {
			continue
		}
		hasOutcome := f.held[o.session][o.ID].hasOutcome
		f.drop(o.session, []LeaseID{o.ID})
		for _, c := range slices.Clone(f.sessions[o.session]) {
			if !hasOutcome && c.strict() && c.queue.ID() == o.Partition {
				f.evict(c, errLeaseRevoked)
			}
		}
	}
}

// revokeStrict cancels the consumers that hold records of strict queues: the leader has been
// silent for so long that it is about to reassign those records.
func (f *forwarder) revokeStrict() {
	var ids []LeaseID
	for _, o := range f.heldLeases() {
		if x := f.q.lookup(o.Partition); x != nil && x.strict() && !f.held[o.session][o.ID].hasOutcome {
			ids = append(ids, o.ID)
		}
	}
	if len(ids) > 0 {
		f.revoke(ids)
		f.reattach()
	}
}

// evict cancels a consumer, both on this node and at the leader.
func (f *forwarder) evict(c *Consumer, reason error) {
	f.send(reqCancel, 0, codec.AppendUvarint(nil, c.number))
	c.cancel(func() { f.attached(c, reason) })
}

// endSession ends a session's consumers and leases at the shard's leader, after its pending
// outcomes.
func (f *forwarder) endSession(s *Session, done func()) {
	for _, c := range f.sessions[s] {
		delete(f.consumers, c.number)
		c.endDrain()
	}
	delete(f.sessions, s)
	// Leases with an outcome stay until it is committed, even under another leader.
	maps.DeleteFunc(f.held[s], func(_ LeaseID, x heldLease) bool { return !x.hasOutcome })
	f.drop(s, nil)
	local := func() {
		f.q.endSession(s)
		done()
	}
	if s.remote || !f.q.shard.Shared() {
		local()
		return
	}
	c := &call{typ: reqCloseSession, body: codec.AppendUvarint(nil, s.number), local: local, done: func(*codec.Reader, error) { done() }}
	f.run(c)
	if !c.sent && !f.q.shard.Leads() && !f.q.shard.Closed() {
		done() // no leader is reachable: the call stays pending, but the caller does not wait
		done = func() {}
	}
}

func appendSessionLeases(dst []byte, leases []sessionLease) []byte {
	dst = codec.AppendUvarint(dst, uint(len(leases)))
	for _, o := range leases {
		dst = appendLease(codec.AppendUvarint(dst, o.session.number), o.ID)
		dst = codec.AppendVarint(codec.AppendVarint(dst, o.Size), o.Attempts)
		dst = append(codec.AppendUvarint(dst, o.Group), o.Priority)
	}
	return dst
}

// readSessionLeases decodes what appendSessionLeases wrote. The callback session() returns the
// local proxy for a session of the other node.
func readSessionLeases(r *codec.Reader, session func(number uint64) *Session) []sessionLease {
	leases := make([]sessionLease, r.Count(math.MaxInt32, 9))
	for i := range leases {
		o := &leases[i]
		o.session, o.ID = session(r.Uvarint(math.MaxUint64)), readLease(r)
		o.Size, o.Attempts = int32(r.Varint(0, math.MaxInt32)), int32(r.Varint(0, math.MaxInt32))
		o.Group, o.Priority = r.Uvarint(math.MaxUint64), r.Byte()
	}
	return leases
}
