package queues

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// report is the proposal of a lease.Report. It is filled only when it is encoded, so that it
// includes the decisions that dispatchers make during the previous commit.
type report struct {
	shard.Position
	q *shardQueues
	// changes is nil until the report is encoded.
	changes     []lease.Change
	dispatchers []*dispatcher
	waiters     []func(error)
	filled      bool
	// number is the report's sequence number, and filledAt the monotonic time at which it was
	// filled.
	number   uint64
	filledAt time.Duration
	// ended is set if the proposal was answered before it was applied.
	ended bool
}

// Size implements replica.Proposal. It is an estimate, since the report is filled later;
// reportItems bounds the real size.
func (r *report) Size() int { return reportSize }

// report makes sure that a dispatcher's decisions go into the next report. A Receive that
// continued reading after its leases were reported must wait for one more report, so that
// report is requested even if it will be empty.
func (q *shardQueues) report(d *dispatcher) {
	if d.Idle() {
		if !d.pending.unreported() {
			return
		}
		q.urgent = true
	}
	if !d.reporting {
		d.reporting = true
		q.dirty = append(q.dirty, d)
	}
	if !d.CanDelayReport() {
		q.urgent = true
	}
}

// sendReport proposes a report, unless one is already proposed but not yet encoded. A report
// that no caller waits for is delayed by reportDelay, so that more settlements share a commit.
func (q *shardQueues) sendReport() {
	switch {
	case len(q.dirty) == 0 || q.proposed != nil || !q.shard.Leads():
	case q.urgent || q.shard.Closed():
		q.proposeReport()
	case !q.delayed.Load():
		q.delayed.Store(true)
		q.clock.AfterFunc(reportDelay, func() {
			q.shard.Post(func() {
				q.delayed.Store(false)
				q.flushReport()
			})
		})
	}
}

// flushReport proposes the pending report without delay.
func (q *shardQueues) flushReport() {
	q.urgent = len(q.dirty) > 0
	q.sendReport()
}

// Finish implements shard.PartitionComponent: deliveries stop and any delayed
// report is sent now. The closing node waits for it.
func (q *shardQueues) Finish() {
	if !q.shard.Leads() {
		return
	}
	q.shard.FinishWith(func() {
		q.eachDispatcher(func(d *dispatcher) {
			d.Stop()
			q.report(d)
		})
		q.flushReport()
	})
}

func (q *shardQueues) proposeReport() {
	q.proposed, q.lazyWaiters = &report{q: q, waiters: q.lazyWaiters}, nil
	q.shard.Submit(q.proposed)
}

// afterCommit calls done when everything decided so far is committed.
func (q *shardQueues) afterCommit(done func(error)) {
	if len(q.dirty) > 0 && q.proposed == nil && q.shard.Leads() {
		q.lazyWaiters = append(q.lazyWaiters, done) // first, because the report may be refused at once
		q.flushReport()
		return
	}
	q.flushReport()
	if q.proposed != nil {
		q.proposed.waiters = append(q.proposed.waiters, done)
		return
	}
	if n := len(q.inLog); n > 0 {
		r := q.inLog[n-1]
		r.waiters = append(r.waiters, done)
		return
	}
	done(nil)
}

// afterMajority is afterCommit for the answer to a client's change. If there is nothing to log, a majority
// must confirm the leadership instead: a deposed leader lacks its successor's records and leases, and would
// take a real change for a repeat.
func (q *shardQueues) afterMajority(done func(error)) {
	if len(q.dirty) > 0 || q.proposed != nil || !q.shard.Shared() {
		q.afterCommit(done)
		return
	}
	q.afterCommit(func(err error) {
		if err != nil {
			done(err)
			return
		}
		q.confirmLeader(done)
	})
}

// confirmLeader calls done on the loop, with nil if a majority still follows this leader.
func (q *shardQueues) confirmLeader(done func(error)) {
	term := q.shard.Term()
	q.all.node.ReadBarrier(q.shard.ID(), func(err error) {
		q.shard.Post(func() {
			if !q.shard.Leads() || q.shard.Term() != term {
				err = replica.ErrNotLeader
			}
			done(err)
		})
	})
}

// afterCommitLazily is afterCommit, but lets the report wait for its usual delay.
func (q *shardQueues) afterCommitLazily(done func(error)) {
	if len(q.dirty) == 0 || q.proposed != nil {
		q.afterCommit(done)
		return
	}
	q.lazyWaiters = append(q.lazyWaiters, done)
}

// fill collects the dispatchers' decisions.
func (r *report) fill() {
	q := r.q
	q.reports++
	q.urgent = false
	r.filled, r.number, r.filledAt = true, q.reports, q.clock.Mono()
	left := reportItems
	n := 0
	for ; n < len(q.dirty) && left > 0; n++ {
		d := q.dirty[n]
		d.reporting = false
		if d.closed {
			continue
		}
		c := d.Take(left)
		left -= c.Items()
		if d.Idle() {
			d.pending.markReported(r)
		}
		r.changes = append(r.changes, c)
		r.dispatchers = append(r.dispatchers, d)
		q.report(d) // in case it has more to report
	}
	q.dirty = append(q.dirty[:0], q.dirty[n:]...)
	q.proposed = nil
	q.inLog = append(q.inLog, r)
	if len(q.dirty) > 0 && len(r.waiters) > 0 && q.shard.Leads() {
		// The report is full, so the decisions that its callers wait for may be in the next one.
		q.lazyWaiters, r.waiters, q.urgent = append(q.lazyWaiters, r.waiters...), nil, true
	}
	q.sendReport()
}

// AppendTo implements shard.Encodable.
func (r *report) AppendTo(dst []byte) []byte {
	if !r.filled {
		r.fill()
	}
	start := len(dst)
	dst = shard.BeginCommand(dst, shard.KindLease)
	dst = (&lease.Report{Changes: r.changes, WithReasons: r.q.state.Accounting()}).AppendTo(dst)
	shard.EndCommand(dst, start)
	return dst
}

// reportApplied tells the dispatchers that the oldest report in q.inLog was applied. Only the
// leader writes reports during its term, so an applied report of this term must be that oldest
// one, even if its proposal was already answered.
func (q *shardQueues) reportApplied(e *replica.Entry) {
	if len(q.inLog) == 0 || e.Term != q.shard.Term() {
		return
	}
	r := q.inLog[0]
	q.inLog = q.inLog[1:]
	for i, d := range r.dispatchers {
		d.Applied(&r.changes[i])
		d.pending.markConfirmed(r)
		if !d.closed {
			q.touch(d)
		}
	}
}

// Done implements replica.Proposal.
func (r *report) Done(err error) {
	q := r.q
	if err = q.shard.ProposalDone(r, err); err != nil {
		if q.proposed == r {
			q.proposed = nil
		}
		if !errors.Is(err, replica.ErrUnknown) {
			r.rollBack()
		}
	}
	if !r.ended {
		r.ended = true
		for _, done := range r.waiters {
			done(err)
		}
	}
	if errors.Is(err, replica.ErrBusy) {
		q.clock.AfterFunc(shard.ResendDelay, func() { q.shard.Post(q.sendReport) })
	}
}

// rollBack returns the unlogged changes to the dispatchers.
func (r *report) rollBack() {
	q := r.q
	for i, f := range q.inLog {
		if f == r {
			q.inLog = append(q.inLog[:i:i], q.inLog[i+1:]...)
			break
		}
	}
	for i, d := range r.dispatchers {
		if !d.closed {
			d.Refused(&r.changes[i])
			d.pending.unmarkReported(r)
			q.report(d)
		}
	}
	r.dispatchers, r.changes = nil, nil
}
