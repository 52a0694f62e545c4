package queues

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/store"
)

// A record that cannot be read is never skipped: it stalls its queue, and the read is repeated for
// as long as there is demand. Consumers wait. A Get fails with the read's error, and so does a
// Receive when its wait is over. Neither is answered as if the queue were empty.

const (
	// rereadDelay is the pause before a failed read is repeated.
	rereadDelay = time.Second
	// loadPatience is how long a Receive with a shorter wait still waits for the bucket.
	loadPatience = 2 * time.Second
)

// errSlowLoad answers a Receive whose records are still being loaded.
var errSlowLoad = fmt.Errorf("%w: they have not arrived within %v", store.ErrBucket, loadPatience)

// readFailures is a dispatcher's knowledge of the reads that hold it up.
type readFailures struct {
	// recent holds the failures of about the last rereadDelay.
	recent []readFailure
	// blocked is set if the last delivery has stopped at a read that is pending or has failed.
	blocked bool
	// announced is the failure that the other nodes know of, or nil.
	announced *shard.FailedRead
}

// readFailure is a read from an offset that has failed at a time of the monotonic clock.
type readFailure struct {
	from record.Offset
	err  error
	at   time.Duration
}

// readFailed logs a read error that stalls the queue, and schedules another attempt.
func (d *dispatcher) readFailed(o record.Offset, err error) {
	if errors.Is(err, replica.ErrStopped) {
		return
	}
	reported := store.IsReported(err)
	if errors.Is(err, shard.ErrMalformed) {
		reported = d.part.FailedRead() != nil
		d.part.NoteRead(o, err)
	}
	if !reported {
		d.q.log.Error("a queue cannot be read", "partition", d.part.ID(), "offset", o, "reason", err)
	}
	if shard.IsUnreadable(err) {
		r, now := &d.failures, d.q.clock.Mono()
		r.recent = slices.DeleteFunc(r.recent, func(f readFailure) bool { return f.from == o || now-f.at >= rereadDelay })
		r.recent = append(r.recent, readFailure{o, err, now})
	}
	d.retryPending(rereadDelay)
}

// recentFailure returns the error of a read from an offset that must not be repeated yet, or nil.
func (d *dispatcher) recentFailure(o record.Offset) error {
	for _, f := range d.failures.recent {
		if f.from == o && d.q.clock.Mono()-f.at < rereadDelay {
			return f.err
		}
	}
	return nil
}

// blockedAt answers the requests that cannot wait for a record whose read is pending or has failed.
func (d *dispatcher) blockedAt(w lease.Want) {
	d.failures.blocked = true
	failure := d.recentFailure(w.From)
	d.exhausted = failure != nil
	if len(d.requests) == 0 || failure == nil && (w.From >= d.part.LastReplica().TieredEnd() || w.From >= d.part.LastReplica().LocalStart()) {
		return
	}
	requests := d.requests
	d.requests = nil
	for _, g := range requests {
		switch over := !g.waits && (failure != nil || g.impatient || g.cancelled); {
		case !over:
			d.limitPatience(g)
			d.requests = append(d.requests, g)
		case len(g.deliveries) > 0 || g.cancelled:
			d.flushRequest(g)
		case failure != nil:
			g.fail(failure)
		default:
			g.fail(errSlowLoad)
		}
	}
}

// limitPatience starts the loadPatience of a Receive. A Get has no deadline, and waits for the read.
func (d *dispatcher) limitPatience(g *request) {
	if g.receive == nil || g.patience != nil {
		return
	}
	g.patience = d.q.clock.AfterFunc(loadPatience, func() {
		d.q.shard.Post(func() {
			g.impatient = true
			d.workNow()
		})
	})
}

// announceFailedRead tells the other nodes of a change of the partition's FailedRead.
func (d *dispatcher) announceFailedRead() {
	r := &d.failures
	if len(r.recent) == 0 {
		return
	}
	f := d.part.FailedRead()
	if f == r.announced {
		return
	}
	var body []byte
	if f != nil {
		body = encodeRead(d.part, f.Offset, f.Err)
	} else {
		body = encodeRead(d.part, r.announced.Offset, nil)
	}
	r.announced = f
	for _, n := range shard.SortedKeys(d.q.proxies) {
		d.q.proxies[n].send(respRead, 0, body)
	}
}

// encodeRead returns the body of a respRead.
func encodeRead(p *shard.Partition, from record.Offset, err error) []byte {
	return appendError(codec.AppendVarint(codec.AppendUvarint(nil, p.ID()), from), err)
}

// noteLeadersRead handles a respRead.
func (q *shardQueues) noteLeadersRead(r *codec.Reader) {
	id, from, err := record.PartitionID(r.Uvarint(math.MaxUint64)), record.Offset(r.Varint(0, math.MaxInt64)), readError(r)
	if p := q.all.node.PartitionByID(id); p != nil && r.Err() == nil {
		p.NoteRead(from, err)
	}
}
