package dispatch

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file holds the clients' queue operations. They run locally if this node
// leads the shard or no other node can; otherwise they are forwarded to the
// leader.

// Consume begins to deliver. done is called before the first delivery, with
// ErrUnknownQueue, ErrExclusive, ErrNotLeader or ErrClosed if it fails.
func (q *Queue) Consume(spec *ConsumerSpec, done func(*Consumer, error)) {
	a, c := &q.of.away, &Consumer{queue: q, spec: *spec, credit: max(int64(spec.Credit), -1)}
	if !q.of.shard.Shared() {
		q.consume(c, func(err error) {
			if err != nil {
				done(nil, err)
				return
			}
			a.enlist(c)
			done(c, nil)
		})
		return
	}
	if !spec.Session.joins(q.of, q.part.Shard()) {
		done(nil, replica.ErrStopped)
		return
	}
	q.of.shard.Post(func() {
		if spec.Session.ended.Load() {
			done(nil, replica.ErrStopped)
			return
		}
		a.enlist(c)
		c.begun = done
		a.attach(c)
	})
}

// Grant lets n more records be delivered, or fewer if n is negative. A consumer that has
// once had unlimited credit keeps it.
func (c *Consumer) Grant(n int32) {
	c.queue.of.shard.Post(func() {
		if c.credit >= 0 {
			c.credit = max(c.credit+int64(n), 0) // a negative value would mean unlimited
		}
		switch {
		case c.dispatcher != nil || c.number == 0:
			c.grant(int64(n))
		case n < 0:
			c.queue.of.away.say(askLimit, c.number, codec.AppendVarint(nil, c.credit))
		default:
			c.queue.of.away.say(askGrant, c.number, codec.AppendVarint(nil, n))
		}
	})
}

// Limit replaces the credit: from now on at most n records are delivered,
// negative for any number, besides what Grant adds.
func (c *Consumer) Limit(n int32) {
	c.queue.of.shard.Post(func() {
		c.credit = max(int64(n), -1)
		if c.dispatcher == nil && c.number > 0 {
			c.queue.of.away.say(askLimit, c.number, codec.AppendVarint(nil, c.credit))
			return
		}
		c.limit(int64(n))
	})
}

// Cancel ends the consumer. Its leases stay with the session. done may be nil;
// no delivery follows it.
func (c *Consumer) Cancel(done func()) {
	if done == nil {
		done = func() {}
	}
	c.queue.of.shard.Post(func() {
		a := &c.queue.of.away
		leave := func() {
			a.forget(c)
			c.leave(done)
		}
		if a.consumers[c.number] != c || a.q.shard.Leads() {
			leave()
			return
		}
		// Deliveries on their way are still handed over: without acknowledgements they are
		// settled already.
		a.now(&call{
			ask: askCancel, body: codec.AppendUvarint(nil, c.number), here: leave,
			answer: func(*codec.Reader, error) { leave() },
		})
		c.left = true
	})
}

// Get takes one record, if one is ready: ok tells. remaining is how many are
// ready after it. The delivery's bytes are gone when done returns. Errors as for
// Consume.
func (q *Queue) Get(s *Session, noAck bool, done func(d *Delivery, remaining int64, ok bool, err error)) {
	if !q.of.shard.Shared() {
		q.get(s, noAck, done)
		return
	}
	if !s.joins(q.of, q.part.Shard()) {
		done(nil, 0, false, replica.ErrStopped)
		return
	}
	q.call(&call{
		ask: askGet, body: codec.AppendBool(codec.AppendUvarint(nil, s.number), noAck), once: noAck,
		here: func() {
			q.get(s, noAck, func(d *Delivery, remaining int64, ok bool, err error) {
				if isNotLeader(err) && q.of.shard.Shared() {
					q.Get(s, noAck, done)
					return
				}
				done(d, remaining, ok, err)
			})
		},
		answer: func(r *codec.Reader, err error) {
			if err != nil {
				done(nil, 0, false, err)
				return
			}
			remaining := r.Varint(0, 1<<62)
			if ds := readDeliveries(r); r.Err() == nil && len(ds) == 1 {
				if !noAck {
					q.of.away.hold(s, heldOf(&ds[0], q))
				}
				done(&ds[0], remaining, true, nil)
				return
			}
			done(nil, 0, false, nil)
		},
	})
}

// call sends a request about the queue to its leader.
func (q *Queue) call(c *call) {
	c.body = append(codec.AppendUvarint(nil, q.part.ID()), c.body...)
	q.of.away.do(c)
}

// orAgain returns done, except that a call which found this node no longer leading is
// made again.
func orAgain[T any](done func(T, error), again func()) func(T, error) {
	return func(result T, err error) {
		if isNotLeader(err) {
			again()
			return
		}
		done(result, err)
	}
}

// Purge settles all records that are ready, and answers how many there were.
func (q *Queue) Purge(done func(n int64, err error)) {
	if !q.of.shard.Shared() {
		q.purge(done)
		return
	}
	q.call(&call{ask: askPurge, here: func() { q.purge(orAgain(done, func() { q.Purge(done) })) }, answer: answerCount(done)})
}

// Discard settles the records at these offsets that are ready, and answers how
// many it settled; leased records stay. sizes are those of their bodies, in
// bytes. Neither slice is kept. ErrNotLeader, ErrUnknownQueue.
func (q *Queue) Discard(offsets []record.Offset, sizes []int, done func(n int64, err error)) {
	if !q.of.shard.Shared() {
		q.discard(offsets, sizes, done)
		return
	}
	offsets, sizes = slices.Clone(offsets), slices.Clone(sizes)
	body := codec.AppendUvarint(nil, uint(len(offsets)))
	for i, o := range offsets {
		body = codec.AppendVarint(codec.AppendVarint(body, o), sizes[i])
	}
	here := func() { q.discard(offsets, sizes, orAgain(done, func() { q.Discard(offsets, sizes, done) })) }
	q.call(&call{ask: askDiscard, body: body, here: here, answer: answerCount(done)})
}

func answerCount(done func(int64, error)) func(*codec.Reader, error) {
	return func(r *codec.Reader, err error) {
		if err != nil {
			done(0, err)
			return
		}
		done(r.Varint(0, 1<<62), nil)
	}
}

// Waiting answers which records in [from, to), of maxWaiting offsets at most,
// are neither settled nor scheduled, dying or leased for a time: a consumer has
// them, or can have them. For a topic not used as a queue, all records qualify.
// Errors as for Discard.
func (q *Queue) Waiting(from, to record.Offset, done func([]Span, error)) {
	if !q.of.shard.Shared() {
		q.unsettled(from, to, done)
		return
	}
	q.call(&call{
		ask: askWaiting, body: codec.AppendVarint(codec.AppendVarint(nil, from), to),
		here: func() { q.unsettled(from, to, done) },
		answer: func(r *codec.Reader, err error) {
			if err != nil {
				done(nil, err)
				return
			}
			done(readSpans(r), nil)
		},
	})
}

// CatchUp calls done once everything that this node has published to the queue
// before is in it or has failed; then Stats includes it, whichever node leads.
// Without CatchUp, Stats includes a publish once it is committed. done must not
// block.
func (q *Queue) CatchUp(done func()) { q.of.shard.CatchUp(func() { q.Count(done) }) }

// Receive leases records for a time, without a session. From the call of Done
// they belong to the owner, even across a leader change, until they are settled
// (SettleLent) or claimed, or the lease expires. Expiry requeues them at their
// original position and counts as a return; a lease of 0 ms expires at once. A
// Receive may get several records of one message group. While it waits, it
// takes turns with the queue's consumers.
//
// The returned function cancels the Receive: Done is called soon, if it was not
// yet, and records not yet handed over are requeued without counting as a
// return.
func (q *Queue) Receive(spec *ReceiveSpec) (cancel func()) {
	if !q.of.shard.Shared() || len(spec.Owner) > maxOwner {
		return q.receiveHere(spec)
	}
	body := codec.AppendBool(codec.AppendBytes(nil, spec.Owner), spec.Again)
	body = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(body, spec.Max), spec.For), spec.Wait)
	stop, stopped := func() {}, false
	c := &call{
		ask: askReceive, body: body, here: func() {
			own := *spec
			own.Done = func(ds []Delivery, err error) {
				if isNotLeader(err) && q.of.shard.Shared() && !stopped {
					stop = q.Receive(spec)
					return
				}
				spec.Done(ds, err)
			}
			stop = q.receiveHere(&own)
		},
		answer: func(r *codec.Reader, err error) {
			if err != nil {
				spec.Done(nil, err)
				return
			}
			spec.Done(readDeliveries(r), nil)
		},
	}
	q.call(c)
	return func() {
		q.of.shard.Post(func() {
			stopped = true
			a := &q.of.away
			for n, x := range a.calls {
				if x == c {
					a.say(askReceiveNoMore, n, nil)
					return
				}
			}
			stop()
		})
	}
}

// SettleLent applies a verdict to records that were received or claimed. Any
// caller that knows the leases may do so, also if they were given under another
// leader. An expired lease is honoured, unless strict is set, the verdict is a
// release, or the record was given to another receiver since. done, on the
// shard's loop, gets for each lease nil, ErrSettled, ErrLeaseOver or
// ErrLeaseLost; err says why the verdicts are not known to be committed:
// ErrNotLeader, ErrUnknownQueue, ErrUnknownFate. The slice is not kept.
func (q *Queue) SettleLent(v Verdict, strict bool, leases []LeaseID, done func(each []error, err error)) {
	if !q.of.shard.Shared() {
		q.settleLent(v, strict, leases, done)
		return
	}
	ids := append([]LeaseID(nil), leases...)
	q.call(&call{
		ask: askSettleLent, body: appendLeases(codec.AppendBool([]byte{byte(v)}, strict), ids), once: true,
		here: func() { q.settleLent(v, strict, ids, orAgain(done, func() { q.SettleLent(v, strict, ids, done) })) }, answer: answerEach(done),
	})
}

// Extend lets leases last for so many ms from now on, at most ten years, or with a
// negative number until they are claimed; 0 gives the records back, counted. If most is
// not 0, a lease that would so last longer than most ms since it was given stays as it
// is: ErrTooLong. done is as for SettleLent.
func (q *Queue) Extend(leases []LeaseID, ms, most int64, done func(each []error, err error)) {
	if !q.of.shard.Shared() {
		q.extend(leases, ms, most, done)
		return
	}
	ids := append([]LeaseID(nil), leases...)
	q.call(&call{
		ask: askExtend, body: appendLeases(codec.AppendVarint(codec.AppendVarint(nil, ms), most), ids),
		here: func() { q.extend(ids, ms, most, orAgain(done, func() { q.Extend(ids, ms, most, done) })) }, answer: answerEach(done),
	})
}

func answerEach(done func([]error, error)) func(*codec.Reader, error) {
	return func(r *codec.Reader, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(readEach(r), nil)
	}
}

// ListLent lists up to limit loans (leases without a session) that pass the
// optional filter, in offset order starting at from. Errors: ErrNotLeader,
// ErrUnknownQueue.
func (q *Queue) ListLent(from record.Offset, limit int, filter func(*Lent) bool, done func([]Lent, error)) {
	if !q.of.shard.Shared() {
		q.listLent(from, limit, filter, done)
		return
	}
	q.gatherLent(from, limit, filter, nil, done)
}

// gatherLent fetches the loans from the leader page by page.
func (q *Queue) gatherLent(from record.Offset, limit int, filter func(*Lent) bool, got []Lent, done func([]Lent, error)) {
	q.call(&call{
		ask: askLent, body: codec.AppendUvarint(codec.AppendVarint(nil, from), uint(maxReceive)),
		here: func() {
			q.listLent(from, limit-len(got), filter, func(list []Lent, err error) { done(append(got, list...), err) })
		},
		answer: func(r *codec.Reader, err error) {
			if err != nil {
				done(nil, err)
				return
			}
			list := readLent(r)
			for i := range list {
				if filter == nil || filter(&list[i]) {
					got = append(got, list[i])
				}
				if len(got) == limit {
					done(got, nil)
					return
				}
			}
			if len(list) < maxReceive {
				done(got, nil)
				return
			}
			q.gatherLent(list[len(list)-1].Lease.Offset+1, limit, filter, got, done)
		},
	})
}
