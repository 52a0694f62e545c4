package queues

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// bodyMeasurement is the state of measuring the bodies in a topic that is consumed as a queue.
// Its lease set counts 0 bytes for records that are older than the set, and whole batches for
// records that were appended before the topic had a length limit. A limit in bytes applies to
// bodies, so each new leader of such a topic reads the unsettled records once.
type bodyMeasurement struct{ running, done bool }

// knowsBodies reports whether ReadyBytes counts exactly the bodies.
func (d *dispatcher) knowsBodies() bool { return d.bodies.done || d.countsBodies() }

// countsBodies reports whether the lease set has counted exactly the bodies. A mirror only estimates the
// sizes of the records that its source settles.
func (d *dispatcher) countsBodies() bool {
	return d.queue.declared() && !d.part.LastReplica().State().Copied().Started
}

// measureBodies starts the measurement if the topic has a limit in bytes and needs one.
func (d *dispatcher) measureBodies() {
	set := d.Set()
	switch {
	case set.Settings().MaxBytes < 0:
		d.bodies.done = false
		return
	case d.bodies.running || d.txns.searching || d.countsBodies():
		return
	case set.Unsettled() == 0:
		d.bodies.done = true
		d.CorrectBytes(d.CountedBytes(), 0)
		return
	case d.bodies.done:
		return
	}
	var ranges []lease.Range
	set.EachReady(set.FirstUnsettled(), set.Next(), func(r lease.Range) bool {
		ranges = append(ranges, r)
		return true
	})
	counted := d.CountedBytes()
	d.bodies.running = true
	d.q.shard.Expect(1)
	d.q.shard.RunRead(d.part, func() {
		measured, err := d.queue.bodyBytes(ranges)
		d.q.shard.Post(func() {
			d.q.shard.Expect(-1)
			d.bodies.running = false
			switch {
			case d.closed:
			case err != nil:
				d.readFailed(ranges[0].First, err)
			default:
				d.bodies.done = true
				d.CorrectBytes(counted, measured)
				d.workNow()
			}
		})
	})
}

// bodyBytes returns the total body size of the records in the ranges, which must be ascending.
// It reads the disk.
func (q *Queue) bodyBytes(ranges []lease.Range) (total int64, err error) {
	var r readBuffer
	defer r.release()
	for from := record.Offset(0); len(ranges) > 0 && !q.owner.shard.Closed(); from = r.next {
		l := readRequest{
			from:  max(from, ranges[0].First, q.part.LastReplica().LogStartOffset()),
			limit: ranges[len(ranges)-1].Last + 1,
			size:  diskReadBytes,
		}
		if l.from >= l.limit {
			break
		}
		r.release()
		if err := l.readInto(&r, q); err != nil {
			return 0, err
		}
		for i := range r.records {
			rec := &r.records[i].record
			for len(ranges) > 0 && ranges[0].Last < rec.Offset {
				ranges = ranges[1:]
			}
			if len(ranges) > 0 && rec.Offset >= ranges[0].First {
				total += int64(len(rec.Value))
			}
		}
	}
	return total, nil
}
