package queues

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// ReceiveSpec holds a Receive's parameters.
type ReceiveSpec struct {
	// Owner names the receiver, in at most 255 bytes; it may be empty.
	Owner string
	// Again, if true, makes Owner an attempt id. A Receive repeated with the same id within
	// five minutes gets the same records and leases, with the lease durations restarted, unless
	// one of those leases has changed or ended.
	Again bool
	// Max is the maximum number of records, from 1 to 4,096. Fewer are returned if they are
	// large.
	Max int
	// For is the lease duration in ms, at most ten years; negative means until settled.
	For int64
	// Wait is how long to wait for the first record, at all leaders together.
	Wait time.Duration
	// Done is called once, on the shard's loop, with the records (none if none were available
	// or the Receive was canceled) or an error: ErrUnknownQueue, ErrNotLeader, ErrClosed,
	// ErrInvalidArgument, and ErrBucket, ErrDamaged or ErrMalformed if the next record cannot be read. It owns
	// the records' bytes, and must not block.
	Done func([]Delivery, error)
}

// encode returns the body of a reqReceive.
func (spec *ReceiveSpec) encode() []byte {
	body := codec.AppendBool(codec.AppendBytes(nil, spec.Owner), spec.Again)
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(body, spec.Max), spec.For), spec.Wait)
}

// receiveLocally is Receive at the leader.
func (q *Queue) receiveLocally(spec *ReceiveSpec) (cancel func()) {
	if spec.Max < 1 || spec.Max > maxReceive || spec.For > lease.MaxTime || len(spec.Owner) > maxOwner {
		spec.Done(nil, fmt.Errorf("%w: receiving %d records for %d ms", route.ErrInvalidArgument, spec.Max, spec.For))
		return func() {}
	}
	q.notePoll()
	qs := q.owner
	g := &request{receive: spec, waits: spec.Wait > 0}
	qs.withDispatcher(q, nil, func(err error) { g.answer(nil, err) }, func(d *dispatcher) {
		if g.cancelled {
			g.answer(nil, nil)
			return
		}
		if !d.repeatReceive(g) {
			d.receive(g)
		}
	})
	return func() {
		qs.shard.Post(func() {
			g.cancelled = true
			if d := q.dispatcher; d != nil {
				d.endWait(g)
			}
		})
	}
}

// receive begins to gather records for a Receive.
func (d *dispatcher) receive(g *request) {
	d.requests = append(d.requests, g)
	d.workNow()
	if g.waits {
		g.timeout = d.q.clock.AfterFunc(g.receive.Wait, func() { d.q.shard.Post(func() { d.endWait(g) }) })
	}
}

// endWait ends a Receive's wait. The result is empty, unless a read holds up the queue.
func (d *dispatcher) endWait(g *request) {
	g.waits = false
	if g.element != nil {
		d.waiting.Remove(g.element)
		g.element = nil
		d.SetWaitingReceives(d.waiting.Len())
		if !d.failures.blocked || g.cancelled {
			g.answer(nil, nil)
			return
		}
		d.requests = append(d.requests, g)
	}
	if d.failures.blocked {
		d.workNow()
	}
}

// answer answers a Receive.
func (g *request) answer(got []Delivery, err error) {
	if g.timeout != nil {
		g.timeout.Stop()
	}
	if g.patience != nil {
		g.patience.Stop()
	}
	g.receive.Done(got, err)
}

// leaseTo leases a record to a Receive.
func (d *dispatcher) leaseTo(get *request, w lease.Want, f *bufferedRecord) {
	switch {
	case len(get.deliveries) == 0:
		get.waits = false
		d.BeginReceive()
	case d.timedLeaseTo(get, f.record.Offset): // the lease expired while more records were being read
		d.requests = d.requests[1:]
		d.received(get)
		return
	}
	g := d.GrantTimed(w, d.found(f), get.receive.Owner, get.receive.For)
	x := d.delivery(w, f, &g)
	x.Record = f.record.Clone()
	get.deliveries = append(get.deliveries, x)
	get.size += len(x.Record.Value)
	d.rate.tokens--
	if len(get.deliveries) == get.receive.Max || get.size >= receiveBytes {
		d.requests = d.requests[1:]
		d.received(get)
	}
}

// timedLeaseTo reports whether the record at o is leased to the current Receive, which must
// have at least one record.
func (d *dispatcher) timedLeaseTo(get *request, o record.Offset) bool {
	l := d.Set().TimedLease(o)
	return l != nil && l.ID.Compare(get.deliveries[0].Lease) >= 0
}

// received queues a completed Receive's records for delivery.
func (d *dispatcher) received(g *request) {
	d.EndReceive()
	d.pending.add(&pendingDelivery{get: g, deliveries: g.deliveries})
}

// settleTimedLease is SettleTimedLease at the leader.
func (q *Queue) settleTimedLease(v Outcome, strict bool, leases []LeaseID, done func(each []error, err error)) {
	if v == Accept && !strict {
		done = q.thenAcceptSuperseded(leases, done)
	}
	q.applyToTimedLeases(leases, func(d *dispatcher, id LeaseID) error {
		o := d.SettleTimedLease(id, v, strict)
		if o == lease.Valid {
			d.queue.stats.settled.Add(1)
		}
		return outcomes[o]
	}, done)
}

// extend is Extend at the leader.
func (q *Queue) extend(leases []LeaseID, ms, most int64, done func(each []error, err error)) {
	if ms > lease.MaxTime {
		done(nil, fmt.Errorf("%w: extending leases by %d ms", route.ErrInvalidArgument, ms))
		return
	}
	q.applyToTimedLeases(leases, func(d *dispatcher, id LeaseID) error {
		l := d.Set().TimedLease(id.Offset)
		if l != nil && id.Compare(l.ID) < 0 && d.honorsSuperseded(id) {
			id = l.ID // as in SQS, an earlier lease id acts on the current lease
		}
		if most > 0 && l != nil && l.ID == id && int64(d.q.logTime()-l.Since)+ms > most {
			return ErrTooLong
		}
		return outcomes[d.ExtendTimedLease(id, ms)]
	}, done)
}

// outcomes maps the dispatcher's outcomes to errors.
var outcomes = [...]error{
	lease.Valid: nil, lease.WasSettled: ErrSettled, lease.WasExpired: ErrLeaseOver, lease.WasLost: ErrLeaseLost,
}

func (q *Queue) applyToTimedLeases(leases []LeaseID, judge func(*dispatcher, LeaseID) error, done func([]error, error)) {
	ids := append([]LeaseID(nil), leases...)
	q.onLeader(func(err error) { done(nil, err) }, func(d *dispatcher) {
		each := make([]error, len(ids))
		for i, id := range ids {
			each[i] = ErrLeaseLost
			if id.Partition == q.part.ID() {
				d.endAttempt(id.Offset)
				each[i] = judge(d, id)
			}
		}
		d.workNow()
		d.q.afterMajority(func(err error) { done(each, err) })
	})
}

// onLeader runs fn on the shard's loop, or calls refuse() with the reason why fn cannot run.
func (q *Queue) onLeader(refuse func(error), fn func(*dispatcher)) {
	s := q.owner.shard
	s.Post(func() {
		switch d := q.dispatcher; {
		case q.part.Deleted():
			refuse(route.ErrUnknownQueue)
		case !s.Leads():
			refuse(replica.ErrNotLeader)
		case d == nil, q.suspended(): // the topic was never consumed as a queue, or is still being restored
			q.owner.refuseUnknown(refuse)
		default:
			fn(d)
		}
	})
}
