package dispatch

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// This file is a node's own account of the leases of its sessions, from which any leader
// can learn them. All of it runs on the shard's loop.

// heldLease is a lease in that account.
type heldLease struct {
	lease.Held
	// judged says that the session has given its verdict, which is not known to be committed.
	judged bool
}

// heldOf describes the lease of a delivery.
func heldOf(d *Delivery, q *Queue) lease.Held {
	f := foundOf(&d.Record, q.Settings())
	return lease.Held{ID: d.Lease, Size: f.Size, Group: f.Group, Level: d.Level, Attempts: d.Attempts}
}

// hold notes that a session has a record.
func (a *away) hold(s *Session, x lease.Held) {
	if a.held[s] == nil {
		a.held[s] = map[LeaseID]heldLease{}
	}
	a.held[s][x.ID] = heldLease{Held: x}
}

// drop forgets leases of a session.
func (a *away) drop(s *Session, ids []LeaseID) {
	held := a.held[s]
	for _, id := range ids {
		delete(held, id)
	}
	if len(held) == 0 {
		delete(a.held, s)
	}
}

// offers lists all leases, in a deterministic order.
func (a *away) offers() (all []offer) {
	for s, held := range a.held {
		for _, x := range held {
			all = append(all, offer{x.Held, s})
		}
	}
	slices.SortFunc(all, func(x, y offer) int { return cmp.Or(cmp.Compare(x.Partition, y.Partition), x.Compare(y.ID)) })
	return all
}

// settle carries out the verdicts of a session. The leases count as held until the
// verdicts are committed, so that these can be repeated to the next leader.
func (a *away) settle(s *Session, v Verdict, ids []LeaseID, all *gathering) {
	q := a.q
	if !q.shard.Shared() && len(a.held) == 0 {
		if all == nil {
			q.judge(s, v, ids)
		} else {
			q.judgeAndTell(s, v, ids, true, all.answer)
		}
		return
	}
	for _, id := range ids {
		if x, ok := q.describeLease(s, id); ok {
			a.hold(s, x)
		}
		if x, ok := a.held[s][id]; ok {
			a.held[s][id] = heldLease{x.Held, true}
		}
	}
	c := &call{ask: askSettle, body: appendLeases(codec.AppendBool(append(codec.AppendUvarint(nil, s.number), byte(v)), all != nil), ids)}
	c.answer = func(_ *codec.Reader, err error) {
		if a.drop(s, ids); all != nil {
			all.answer(err)
		}
	}
	c.here = func() {
		n := a.remember(c)
		q.judgeAndTell(s, v, ids, all != nil, func(err error) {
			if a.calls[n] == c && !isNotLeader(err) {
				delete(a.calls, n)
				c.answer(nil, err)
			}
		})
	}
	a.now(c)
}

// lose forgets leases whose records are given to others. Where a record must not have two
// owners, the consumer that works on it is cancelled.
func (a *away) lose(ids []LeaseID) {
	lost := make(map[LeaseID]bool, len(ids))
	for _, id := range ids {
		lost[id] = true
	}
	for _, o := range a.offers() {
		if !lost[o.ID] {
			continue
		}
		judged := a.held[o.session][o.ID].judged
		a.drop(o.session, []LeaseID{o.ID})
		for _, c := range slices.Clone(a.sessions[o.session]) {
			if !judged && c.strict() && c.queue.ID() == o.Partition {
				a.evict(c)
			}
		}
	}
}

// giveUpStrict cancels the consumers that work on records of strict queues: the leader
// has been silent for so long that it is about to give them to others.
func (a *away) giveUpStrict() {
	var ids []LeaseID
	for _, o := range a.offers() {
		if x := a.q.queues[o.Partition]; x != nil && x.strict() && !a.held[o.session][o.ID].judged {
			ids = append(ids, o.ID)
		}
	}
	if len(ids) > 0 {
		a.lose(ids)
		a.renew()
	}
}

// evict cancels a consumer, here and at the leader.
func (a *away) evict(c *Consumer) {
	a.say(askCancel, 0, codec.AppendUvarint(nil, c.number))
	c.leave(func() { a.attached(c, errLost) })
}

// endSession ends a session's consumers and leases at the shard's leader, after
// its pending verdicts.
func (a *away) endSession(s *Session, done func()) {
	for _, c := range a.sessions[s] {
		delete(a.consumers, c.number)
	}
	delete(a.sessions, s)
	// Leases with a verdict stay until that is committed, also under another leader.
	maps.DeleteFunc(a.held[s], func(_ LeaseID, x heldLease) bool { return !x.judged })
	a.drop(s, nil)
	here := func() {
		a.q.endSession(s)
		done()
	}
	if s.guest || !a.q.shard.Shared() {
		here()
		return
	}
	c := &call{ask: askClose, body: codec.AppendUvarint(nil, s.number), here: here, answer: func(*codec.Reader, error) { done() }}
	if a.now(c); !c.sent && !a.q.shard.Leads() && !a.q.shard.Closed() {
		done() // no leader is reachable: the call stays pending, but the caller does not wait
		done = func() {}
	}
}

func appendOffers(dst []byte, offers []offer) []byte {
	dst = codec.AppendUvarint(dst, uint(len(offers)))
	for _, o := range offers {
		dst = appendLease(codec.AppendUvarint(dst, o.session.number), o.ID)
		dst = codec.AppendVarint(codec.AppendVarint(dst, o.Size), o.Attempts)
		dst = append(codec.AppendUvarint(dst, o.Group), o.Level)
	}
	return dst
}

// readOffers decodes offers; session returns the proxy for a session of the
// other node.
func readOffers(r *codec.Reader, session func(number uint64) *Session) []offer {
	offers := make([]offer, r.Count(math.MaxInt32, 9))
	for i := range offers {
		o := &offers[i]
		o.session, o.ID = session(r.Uvarint(math.MaxUint64)), readLease(r)
		o.Size, o.Attempts = int32(r.Varint(0, math.MaxInt32)), int32(r.Varint(0, math.MaxInt32))
		o.Group, o.Level = r.Uvarint(math.MaxUint64), r.Byte()
	}
	return offers
}
