package queues

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// As in SQS, a receiver whose timed lease has been superseded can still accept its record. Otherwise a job that
// takes longer than its lease would be repeated without end.

// honorsSuperseded reports whether a lease that has been superseded still stands for its record. A lease names its
// record by partition and offset, which are reused only after a shard's recovery. Such a record was appended in a
// later term than that of the lease.
func (d *dispatcher) honorsSuperseded(id LeaseID) bool {
	state := d.part.LastReplica().State()
	return !d.Set().Settings().Grouped && id.Partition == d.part.ID() && id.Offset < d.Set().Next() &&
		state.Epochs().At(id.Offset) <= state.Epoch(id.Term)
}

// supersededAccept is the second part of an Accept, for the leases whose outcome was ErrLeaseLost. It runs on the
// shard's loop.
type supersededAccept struct {
	d      *dispatcher
	leases []LeaseID
	each   []error
	done   func([]error, error)
	// open holds the indexes of the leases whose records are not settled yet.
	open []int
}

// thenAcceptSuperseded wraps the callback of an Accept. leases is not retained.
func (q *Queue) thenAcceptSuperseded(leases []LeaseID, done func([]error, error)) func([]error, error) {
	leases = slices.Clone(leases)
	return func(each []error, err error) {
		if err != nil || !slices.ContainsFunc(each, isLeaseLost) {
			done(each, err)
			return
		}
		q.onLeader(func(err error) { done(nil, err) }, func(d *dispatcher) {
			a := &supersededAccept{d: d, leases: leases, each: each, done: done}
			for i, id := range leases {
				if isLeaseLost(each[i]) && d.honorsSuperseded(id) {
					a.open = append(a.open, i)
				}
			}
			a.try(nil, a.readAndRetry)
		})
	}
}

func isLeaseLost(err error) bool { return errors.Is(err, ErrLeaseLost) }

// try accepts the open leases' records, waits for the commit, and calls next if some are still not settled.
// A record without any timed lease is accepted only if it is in found, because the queue's byte count needs its size.
func (a *supersededAccept) try(found map[record.Offset]*bufferedRecord, next func()) {
	d, accepted := a.d, map[record.Offset]bool{}
	for _, i := range a.open {
		id := a.leases[i]
		if f := found[id.Offset]; !accepted[id.Offset] && !d.Set().Settled(id.Offset) {
			accepted[id.Offset] = d.AcceptLater(id) || f != nil && d.AcceptUnleased(d.found(f))
		}
	}
	d.workNow()
	d.q.afterMajority(func(err error) {
		if err != nil {
			a.done(nil, err)
			return
		}
		a.open = slices.DeleteFunc(a.open, func(i int) bool {
			o := a.leases[i].Offset
			if !d.Set().Settled(o) {
				return false
			}
			a.each[i] = ErrSettled
			if accepted[o] {
				a.each[i], accepted[o] = nil, false
				d.queue.stats.settled.Add(1)
			}
			return true
		})
		if len(a.open) == 0 {
			a.finish()
			return
		}
		next()
	})
}

func (a *supersededAccept) finish() { a.done(a.each, nil) }

// readAndRetry handles the records whose later lease was released, or has been replaced by a session's.
func (a *supersededAccept) readAndRetry() {
	d, ids := a.d, make([]LeaseID, len(a.open))
	for n, i := range a.open {
		ids[n] = a.leases[i]
	}
	d.q.shard.RunRead(d.part, func() {
		found, err := d.reread(ids)
		d.q.shard.Post(func() {
			switch {
			case d.closed:
				a.done(nil, replica.ErrNotLeader)
			case err != nil && slices.ContainsFunc(ids, func(id LeaseID) bool { return !d.Set().Settled(id.Offset) }):
				a.done(nil, err)
			default:
				a.try(found, a.finish)
			}
		})
	})
}
