package queues

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file lets operators see which records are in flight, and take records out of a queue
// without racing with its consumers.

// reservation suspends a dispatcher's deliveries; see Queue.Reserve.
type reservation struct{ owner uint64 }

// InFlight returns, in order, the records in [from, to) that a consumer or a receiver holds. It
// examines at most maxWaiting offsets, and changes nothing. Errors as for Discard.
func (q *Queue) InFlight(from, to record.Offset, done func([]Span, error)) {
	if !q.owner.shard.Shared() {
		q.inFlight(from, to, done)
		return
	}
	q.forward(&call{
		typ: reqInFlight, body: codec.AppendVarint(codec.AppendVarint(nil, from), to),
		local: func() { q.inFlight(from, to, done) }, done: spansReply(done),
	})
}

// inFlight is InFlight at the leader.
func (q *Queue) inFlight(from, to record.Offset, done func([]Span, error)) {
	q.owner.shard.Post(func() {
		if q.dispatcher == nil {
			done(nil, nil)
			return
		}
		done(spansOf(q.dispatcher.InFlight(from, min(to, from+maxWaiting))), nil)
	})
}

// Reserve returns those of the given ascending offsets whose records are ready. Unless there are
// none, the queue then delivers nothing until the next Discard, so that the caller can copy the
// records elsewhere first. A reservation also ends after reservationTimeout, and when the leader
// changes. owner identifies the caller. The slice must not change until done is called.
//
// Errors: ErrBusy while another owner has a reservation, and those of Discard.
func (q *Queue) Reserve(owner uint64, offsets []record.Offset, done func([]Span, error)) {
	if !q.owner.shard.Shared() {
		q.reserve(owner, offsets, done)
		return
	}
	body := codec.AppendUvarint(codec.AppendUvarint(nil, owner), uint(len(offsets)))
	for _, o := range offsets {
		body = codec.AppendVarint(body, o)
	}
	local := func() { q.reserve(owner, offsets, retryIfNotLeader(done, func() { q.Reserve(owner, offsets, done) })) }
	q.forward(&call{typ: reqReserve, body: body, local: local, done: spansReply(done)})
}

// reserve is Reserve at the leader.
func (q *Queue) reserve(owner uint64, offsets []record.Offset, done func([]Span, error)) {
	q.afterSearch(func(err error) { done(nil, err) }, func(d *dispatcher) {
		if d.reserved != nil && d.reserved.owner != owner {
			done(nil, replica.ErrBusy)
			return
		}
		r := &reservation{owner}
		d.reserved = r
		d.q.clock.AfterFunc(reservationTimeout, func() { d.q.shard.Post(func() { d.endReservation(r) }) })
		// A record that was just acknowledged looks ready until its outcome is applied. So look
		// again after the pending outcomes are committed.
		ready := d.Unleased(offsets)
		d.workNow()
		d.q.afterCommit(func(err error) {
			d.q.shard.Post(func() {
				if err == nil && d.closed {
					err = replica.ErrNotLeader
				}
				var spans []Span
				if err == nil {
					spans = spansOf(d.Unleased(ready))
				}
				if len(spans) == 0 {
					d.endReservation(r)
				}
				done(spans, err)
			})
		})
	})
}

// endReservation resumes deliveries, unless r has already ended.
func (d *dispatcher) endReservation(r *reservation) {
	if d.reserved == r && !d.closed {
		d.reserved = nil
		d.workNow()
	}
}

// reserve handles a reqReserve.
func (p *proxy) reserve(q *Queue, number uint64, r *codec.Reader) {
	owner := r.Uvarint(math.MaxUint64)
	offsets := make([]record.Offset, r.Count(math.MaxInt32, 1))
	for i := range offsets {
		offsets[i] = record.Offset(r.Varint(0, math.MaxInt64))
	}
	q.reserve(owner, offsets, func(list []Span, err error) { p.reply(number, err, appendSpans(nil, list)) })
}

func spansReply(done func([]Span, error)) func(*codec.Reader, error) {
	return func(r *codec.Reader, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(readSpans(r), nil)
	}
}

// spansOf joins ascending offsets into spans.
func spansOf(offsets []record.Offset) (spans []Span) {
	for _, o := range offsets {
		if n := len(spans); n > 0 && spans[n-1].Last+1 == o {
			spans[n-1].Last = o
		} else {
			spans = append(spans, Span{First: o, Last: o})
		}
	}
	return spans
}

// Covers reports whether one of the spans, which are in order and do not overlap, includes o.
func Covers(spans []Span, o record.Offset) bool {
	i, _ := slices.BinarySearchFunc(spans, o, func(s Span, o record.Offset) int { return int(s.Last - o) })
	return i < len(spans) && spans[i].First <= o
}
