package queues

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// receiveAttempts maps the attempt id of each repeatable Receive to its leases, which have that
// id as their owner. The map is rebuilt from the log, so the next leader also recognizes a
// repeated Receive.
type receiveAttempts map[string][]LeaseID

// openAttempts returns the attempts whose records are still leased.
func (d *dispatcher) openAttempts() receiveAttempts {
	if d.attempts == nil {
		d.attempts = receiveAttempts{}
		d.Set().TimedLeases(0, func(l *lease.TimedLease) bool {
			if l.Owner != "" && !l.Over {
				d.attempts[l.Owner] = append(d.attempts[l.Owner], l.ID)
			}
			return true
		})
	}
	if n := len(d.attempts); n > attemptsPruneAt && int64(n) > 2*d.Set().TimedLeaseCount() {
		for owner, ids := range d.attempts { // drop the expired attempts
			if !d.holdsAll(ids) {
				delete(d.attempts, owner)
			}
		}
	}
	return d.attempts
}

// holdsAll reports whether none of the leases has ended.
func (d *dispatcher) holdsAll(ids []LeaseID) bool {
	return !slices.ContainsFunc(ids, func(id LeaseID) bool { return !d.Holds(nil, id) })
}

// recordAttempt records the leases of a repeatable Receive.
func (d *dispatcher) recordAttempt(g *request, got []Delivery) {
	if !g.receive.Again || len(got) == 0 {
		return
	}
	ids := make([]LeaseID, len(got))
	for i := range got {
		ids[i] = got[i].Lease
	}
	d.openAttempts()[g.receive.Owner] = ids
}

// endAttempt forgets a lease's attempt when the lease is changed or settled.
func (d *dispatcher) endAttempt(o record.Offset) {
	if l := d.Set().TimedLease(o); l != nil && l.Owner != "" && len(d.attempts) > 0 {
		delete(d.attempts, l.Owner)
	}
}

// repeatReceive answers a repeated Receive with the same records, and reports whether it is
// handling the request.
func (d *dispatcher) repeatReceive(g *request) bool {
	if !g.receive.Again {
		return false
	}
	ids := d.openAttempts()[g.receive.Owner]
	if len(ids) == 0 || !d.holdsAll(ids) || int64(d.q.logTime()-d.Set().TimedLease(ids[0].Offset).Since) >= attemptWindowMs {
		return false
	}
	d.q.shard.RunRead(d.part, func() {
		found, err := d.reread(ids)
		d.q.shard.Post(func() {
			switch {
			case d.closed:
				g.fail(replica.ErrNotLeader)
			case err != nil:
				g.fail(err)
			case !d.holdsAll(ids):
				d.receive(g)
			default:
				d.finishRepeat(g, ids, found)
			}
		})
	})
	return true
}

// reread reads the leased records that still exist. It may run on any goroutine.
func (d *dispatcher) reread(ids []LeaseID) (map[record.Offset]*bufferedRecord, error) {
	found := map[record.Offset]*bufferedRecord{}
	var r readBuffer
	defer r.release()
	for _, id := range ids {
		f, known := r.seek(id.Offset)
		if !known {
			r.release()
			l := readRequest{from: id.Offset, limit: d.part.LastReplica().HighWatermark(), size: 1}
			if err := l.readInto(&r, d.queue); err != nil {
				return nil, err
			}
			f, _ = r.seek(id.Offset)
		}
		if f != nil && f.record.Offset == id.Offset {
			found[id.Offset] = &bufferedRecord{record: f.record.Clone(), time: f.time, priority: f.priority}
		}
	}
	return found, nil
}

// finishRepeat delivers the reread records and restarts their lease time.
func (d *dispatcher) finishRepeat(g *request, ids []LeaseID, found map[record.Offset]*bufferedRecord) {
	var got []Delivery
	for _, id := range ids {
		if f := found[id.Offset]; f != nil {
			d.ExtendTimedLease(id, g.receive.For)
			got = append(got, Delivery{
				Lease: id, Record: f.record, Redelivered: true, Attempts: d.Set().Attempts(id.Offset), Priority: f.priority,
				First: d.Set().TimedLease(id.Offset).First, Annotations: d.Annotations(id.Offset),
			})
		}
	}
	d.workNow()
	d.q.afterCommit(func(err error) {
		if err != nil {
			got = nil
		}
		g.answer(got, err)
	})
}
