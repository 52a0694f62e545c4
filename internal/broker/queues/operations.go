package queues

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file holds the clients' queue operations. They run locally if this node leads the shard,
// or if no other node can lead it; otherwise they are forwarded to the leader.

// Consume starts a consumer. done is called before the first delivery, with ErrUnknownQueue,
// ErrExclusive, ErrNotLeader or ErrClosed if it fails.
func (q *Queue) Consume(spec *ConsumerSpec, done func(*Consumer, error)) {
	f, c := &q.owner.forwarder, &Consumer{queue: q, spec: *spec, credit: max(int64(spec.Credit), -1)}
	if epochOf := q.owner.all.epochOf; spec.Exclusive && epochOf != nil {
		c.epoch = epochOf(q.Topic())
	}
	if !q.owner.shard.Shared() {
		q.consume(c, func(err error) {
			if err != nil {
				done(nil, err)
				return
			}
			f.register(c)
			done(c, nil)
		})
		return
	}
	if !spec.Session.join(q.owner, q.part.Shard()) {
		done(nil, replica.ErrStopped)
		return
	}
	q.owner.shard.Post(func() {
		if spec.Session.ended.Load() {
			done(nil, replica.ErrStopped)
			return
		}
		f.register(c)
		c.onAttach = done
		f.attach(c)
	})
}

// Grant adds n, which may be negative, to the consumer's credit. Unlimited credit stays
// unlimited. Deliveries that exceed withdrawn credit are deducted from later grants.
func (c *Consumer) Grant(n int32) {
	c.queue.owner.shard.Post(func() {
		n := c.repay(int64(n))
		c.changeCredit(n)
		switch {
		case c.dispatcher != nil || c.number == 0:
			c.grant(n)
		case c.queue.owner.forwarder.paused: // resuming sends the credit
		case n < 0:
			c.queue.owner.forwarder.sendCredit(c)
		default:
			c.queue.owner.forwarder.send(reqGrant, c.number, codec.AppendVarint(nil, n))
		}
	})
}

// Limit sets the consumer's credit to n records; negative means unlimited. Later Grant calls
// add to it.
func (c *Consumer) Limit(n int32) {
	c.queue.owner.shard.Post(func() {
		c.credit, c.debt, c.limited = max(int64(n), -1), 0, true
		if c.dispatcher == nil && c.number > 0 {
			c.queue.owner.forwarder.sendCredit(c)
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
	c.queue.owner.shard.Post(func() {
		f := &c.queue.owner.forwarder
		leave := func() {
			f.unregister(c)
			c.cancel(done)
		}
		if f.consumers[c.number] != c || f.q.shard.Leads() {
			leave()
			return
		}
		// Deliveries already in flight still reach the consumer, so that they do not return
		// to the queue as redeliveries.
		f.run(&call{
			typ: reqCancel, body: codec.AppendUvarint(nil, c.number), local: leave,
			done: func(*codec.Reader, error) { leave() },
		})
		c.cancelled = true
	})
}

// Get fetches one record. done receives the delivery, the number of ready records that remain,
// and whether a record was ready at all. The delivery's bytes are valid only until done
// returns. g may be nil. Errors: its refusal, those of Consume, and ErrBucket, ErrDamaged or
// ErrMalformed if the next record cannot be read.
func (q *Queue) Get(s *Session, noAck bool, g *guard.Guard, done func(d *Delivery, remaining int64, ok bool, err error)) {
	if !q.owner.shard.Shared() {
		q.get(s, noAck, g, done)
		return
	}
	if !s.join(q.owner, q.part.Shard()) {
		done(nil, 0, false, replica.ErrStopped)
		return
	}
	q.forward(&call{
		typ: reqGet, body: codec.AppendBool(codec.AppendUvarint(nil, s.number), false), // never no-ack; see guard.go
		local: func() {
			q.get(s, noAck, g, func(d *Delivery, remaining int64, ok bool, err error) {
				if isNotLeader(err) && q.owner.shard.Shared() {
					q.Get(s, noAck, g, done)
					return
				}
				done(d, remaining, ok, err)
			})
		},
		done: func(r *codec.Reader, err error) {
			if err != nil {
				done(nil, 0, false, err)
				return
			}
			remaining := r.Varint(0, 1<<62)
			ds := readDeliveries(r)
			if r.Err() != nil || len(ds) != 1 {
				done(nil, 0, false, nil)
				return
			}
			if err := q.owner.forwarder.admitGot(s, q, &ds[0], noAck, g); err != nil {
				done(nil, 0, false, err)
				return
			}
			done(&ds[0], remaining, true, nil)
		},
	})
}

// forward sends a request about the queue to its leader.
func (q *Queue) forward(c *call) {
	c.body = append(codec.AppendUvarint(nil, q.part.ID()), c.body...)
	q.owner.forwarder.post(c)
}

// forwardChange is Queue.forward for a call that could undo later ones, and is therefore dropped if
// it is held up and its client has gone. local runs the call on this node.
func forwardChange[T any](q *Queue, client shard.Client, c *call, local func(done func(T, error)), done func(T, error)) {
	c.client, c.began = client, q.owner.clock.Mono()
	c.local = func() { local(retryIfNotLeader(done, func() { q.owner.forwarder.post(c) })) }
	q.forward(c)
}

// retryIfNotLeader wraps done so that again() is called instead if it turns out that this node
// no longer leads.
func retryIfNotLeader[T any](done func(T, error), again func()) func(T, error) {
	return func(result T, err error) {
		if isNotLeader(err) {
			again()
			return
		}
		done(result, err)
	}
}

// Purge settles all records that are ready, and answers how many there were. A topic that
// is consumed as a queue keeps them for its other readers. ErrNotQueue for a stream.
func (q *Queue) Purge(client shard.Client, done func(n int64, err error)) {
	if q.IsStream() {
		done(0, fmt.Errorf("%w: %q is a stream, which is trimmed by its retention", shard.ErrNotQueue, q.Name()))
		return
	}
	if err := q.part.MirrorRefusal(); err != nil {
		done(0, fmt.Errorf("%q cannot be purged: %w", q.Name(), err))
		return
	}
	if !q.owner.shard.Shared() {
		q.purge(done)
		return
	}
	forwardChange(q, client, &call{typ: reqPurge, done: countReply(done)}, q.purge, done)
}

// Discard settles the ready records among the given offsets, and answers how many it settled;
// leased records stay. sizes holds their body sizes, in bytes. Neither slice is retained.
// Discard ends a reservation (Reserve). Errors: ErrNotLeader, ErrUnknownQueue.
func (q *Queue) Discard(client shard.Client, offsets []record.Offset, sizes []int, done func(n int64, err error)) {
	q.discardAs(client, removal.Deleted, offsets, sizes, done)
}

// DiscardMoved is Discard for records that the caller has copied to another queue. They count as moved.
func (q *Queue) DiscardMoved(client shard.Client, offsets []record.Offset, sizes []int, done func(n int64, err error)) {
	q.discardAs(client, removal.Moved, offsets, sizes, done)
}

func (q *Queue) discardAs(client shard.Client, why removal.Reason, offsets []record.Offset, sizes []int, done func(n int64, err error)) {
	if !q.owner.shard.Shared() {
		q.discard(why, offsets, sizes, done)
		return
	}
	offsets, sizes = slices.Clone(offsets), slices.Clone(sizes)
	body := codec.AppendUvarint(nil, uint(len(offsets)))
	for i, o := range offsets {
		body = codec.AppendVarint(codec.AppendVarint(body, o), sizes[i])
	}
	body = append(body, byte(why))
	local := func(done func(int64, error)) { q.discard(why, offsets, sizes, done) }
	forwardChange(q, client, &call{typ: reqDiscard, body: body, done: countReply(done)}, local, done)
}

func countReply(done func(int64, error)) func(*codec.Reader, error) {
	return func(r *codec.Reader, err error) {
		if err != nil {
			done(0, err)
			return
		}
		done(r.Varint(0, 1<<62), nil)
	}
}

// Waiting returns the records in [from, to) that a consumer holds or can get: those not
// settled, scheduled, awaiting dead-lettering or leased for a fixed time. It examines
// at most maxWaiting offsets from the first such record on. For a topic not used as a queue,
// all records qualify. Errors as for Discard.
func (q *Queue) Waiting(from, to record.Offset, done func([]Span, error)) {
	if !q.owner.shard.Shared() {
		q.unsettled(from, to, done)
		return
	}
	q.forward(&call{
		typ: reqWaiting, body: codec.AppendVarint(codec.AppendVarint(nil, from), to),
		local: func() { q.unsettled(from, to, done) }, done: spansReply(done),
	})
}

// Attempts answers, for each offset, how often the record was returned to the queue in a way
// that counts as a failed delivery, according to this node's replica or, if it has none, the
// leader's. The slice must not change until done is called. Only asking the leader can fail.
func (q *Queue) Attempts(offsets []record.Offset, done func([]int32, error)) {
	if q.owner.shard.Remote() {
		forwardList(q, reqAttempts, shard.AppendList(nil, offsets, codec.AppendVarint[record.Offset]), readAttempts, done)
		return
	}
	q.owner.shard.Post(func() {
		counts := make([]int32, len(offsets))
		for i := 0; i < len(offsets) && q.set != nil; i++ {
			counts[i] = q.set.Attempts(offsets[i])
		}
		done(counts, nil)
	})
}

// CatchUp calls done once all earlier publishes from this node to the queue have committed or
// failed; Stats then includes them, whichever node leads. Without CatchUp, Stats includes a
// publish once it is committed. done must not block.
func (q *Queue) CatchUp(done func()) { q.owner.shard.CatchUp(func() { q.Count(done) }) }

// Receive leases records for a time, without a session. From the call of Done they belong to
// the owner, even across a leader change, until they are settled (SettleTimedLease) or the
// lease expires. Expiry requeues them at their original position and counts as a return; a
// lease of 0 ms expires at once. A Receive may get several records of one message group. While
// it waits, it takes turns with the queue's consumers.
//
// The returned function cancels the Receive: Done is called soon, if it was not yet, and
// records not yet delivered are requeued without counting as a return.
func (q *Queue) Receive(spec *ReceiveSpec) (cancel func()) {
	if !q.owner.shard.Shared() || len(spec.Owner) > maxOwner {
		return q.receiveLocally(spec)
	}
	stop, stopped, end := func() {}, false, q.owner.clock.Mono()+spec.Wait
	// rest returns spec with the wait that remains. A wait that began anew at each leader would outlast callTimeout.
	rest := func() *ReceiveSpec {
		r := *spec
		r.Wait = max(end-q.owner.clock.Mono(), 0)
		if stopped {
			r.Wait = 0
		}
		return &r
	}
	finish := func(ds []Delivery, err error) {
		// After an unknown outcome a long poll can continue: any leases that it has taken will expire.
		unknown := errors.Is(err, replica.ErrUnknown) && !errors.Is(err, shard.ErrUnavailable)
		if r := rest(); unknown && r.Wait > 0 {
			stop = q.Receive(r)
			return
		}
		spec.Done(ds, err)
	}
	c := &call{
		typ: reqReceive, encode: func() []byte { return rest().encode() }, local: func() {
			own := rest()
			own.Done = func(ds []Delivery, err error) {
				if isNotLeader(err) && q.owner.shard.Shared() && !stopped {
					stop = q.Receive(rest())
					return
				}
				finish(ds, err)
			}
			stop = q.receiveLocally(own)
		},
		done: func(r *codec.Reader, err error) {
			if err != nil {
				finish(nil, err)
				return
			}
			spec.Done(readDeliveries(r), nil)
			q.owner.forwarder.pauseIfOverdrawn()
		},
	}
	if spec.Wait > 0 {
		c.postpone = func() {
			q.owner.forwarder.afterPauseCheck(func() {
				if r := rest(); r.Wait > 0 {
					stop = q.Receive(r)
					return
				}
				spec.Done(nil, nil)
			})
		}
	}
	q.forward(c)
	return func() {
		q.owner.shard.Post(func() {
			stopped = true
			f := &q.owner.forwarder
			for n, x := range f.calls {
				if x == c {
					f.send(reqCancelReceive, n, nil)
					return
				}
			}
			stop()
		})
	}
}

// SettleTimedLease applies an outcome to records with timed leases. Any caller that knows the
// leases may do so, even if another leader granted them. An expired lease is honored, unless
// strict is set or the outcome is a release. If the record was leased again since, only an Accept
// is, and only if the queue has no message groups and no session holds the record.
// done runs on the shard's loop and receives, for each lease, nil, ErrSettled, ErrLeaseOver or
// ErrLeaseLost. err says why the outcomes are not known to be committed: ErrNotLeader,
// ErrUnknownQueue, ErrUnknownFate. The slice is not retained. An Accept is repeated after a leader
// change, so ErrSettled may be its own effect.
func (q *Queue) SettleTimedLease(v Outcome, strict bool, leases []LeaseID, done func(each []error, err error)) {
	if !q.owner.shard.Shared() {
		q.settleTimedLease(v, strict, leases, done)
		return
	}
	ids := append([]LeaseID(nil), leases...)
	q.forward(&call{
		typ: reqSettleTimedLease, body: appendLeases(codec.AppendBool([]byte{byte(v)}, strict), ids), atMostOnce: v != Accept,
		local: func() {
			q.settleTimedLease(v, strict, ids, retryIfNotLeader(done, func() { q.SettleTimedLease(v, strict, ids, done) }))
		}, done: errorsReply(done),
	})
}

// Extend makes leases expire ms milliseconds from now, at most ten years. With a negative ms
// the leases never expire; with 0 the records are requeued, which counts as a return. The
// argument "most", unless it is 0, limits a lease's total duration in ms: a lease that would
// exceed it is left unchanged, with ErrTooLong. Unless the queue has message groups, the id of
// a record's earlier lease is accepted in place of the current one. done is as for
// SettleTimedLease.
func (q *Queue) Extend(client shard.Client, leases []LeaseID, ms, most int64, done func(each []error, err error)) {
	if !q.owner.shard.Shared() {
		q.extend(leases, ms, most, done)
		return
	}
	ids := append([]LeaseID(nil), leases...)
	c := &call{typ: reqExtend, body: appendLeases(codec.AppendVarint(codec.AppendVarint(nil, ms), most), ids), done: errorsReply(done)}
	forwardChange(q, client, c, func(done func([]error, error)) { q.extend(ids, ms, most, done) }, done)
}

func errorsReply(done func([]error, error)) func(*codec.Reader, error) {
	return func(r *codec.Reader, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(readErrors(r), nil)
	}
}
