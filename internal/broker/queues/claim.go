package queues

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Special values of ClaimSpec.Attempts.
const (
	CountUp   = lease.CountUp
	CountKeep = lease.CountKeep
)

// ClaimSpec selects the records of a Claim and their new owner.
type ClaimSpec struct {
	// Owner is the new owner. For is the lease duration in ms; negative means until
	// settled or claimed again.
	Owner string
	For   int64
	// Offsets are the records to claim. If nil, the claim scans from From until Max were
	// claimed or Look examined.
	Offsets   []record.Offset
	From      record.Offset
	Max, Look int
	// MinIdle skips records held for less than this many ms.
	MinIdle int64
	// Idle is the new leases' initial idle time in ms. Attempts sets the return count:
	// CountUp, CountKeep or a number.
	Idle     int64
	Attempts int32
	// IDs asks for the offsets alone: the records have no bytes.
	IDs bool
	// Done is called once, on the shard's loop. It must not block.
	Done func(Claimed, error)
}

// Claimed is a Claim's result.
type Claimed struct {
	// Deliveries are the records, whose bytes belong to the caller.
	Deliveries []Delivery
	// Gone are records that were leased and no longer exist: they are settled.
	Gone []record.Offset
	// Next is the offset at which to continue, -1 at the end.
	Next record.Offset
}

// Claim transfers loans (leases without a session) to another owner, including expired
// ones not yet redelivered. Errors are those of Receive.
func (q *Queue) Claim(spec *ClaimSpec) {
	if spec.For > lease.MaxTime || spec.Idle < 0 || spec.Attempts < CountKeep || len(spec.Owner) > maxOwner ||
		len(spec.Offsets) > maxReceive || spec.Offsets == nil && (spec.Max < 1 || spec.Max > maxReceive) {
		spec.Done(Claimed{}, fmt.Errorf("%w: claiming records for %q", route.ErrInvalidArgument, spec.Owner))
		return
	}
	q.onLeader(func(err error) { spec.Done(Claimed{}, err) }, func(d *dispatcher) {
		c := &claim{d: d, spec: spec, found: map[record.Offset]*bufferedRecord{}}
		c.choose()
		if spec.IDs {
			c.transfer()
			return
		}
		d.q.shard.RunInBackground(func() {
			err := c.read()
			d.q.shard.Post(func() {
				switch {
				case d.closed:
					spec.Done(Claimed{}, replica.ErrNotLeader)
				case err != nil:
					spec.Done(Claimed{}, err)
				default:
					c.transfer()
				}
			})
		})
	})
}

// claim is a Claim under way.
type claim struct {
	d    *dispatcher
	spec *ClaimSpec
	// chosen are the leases that it wants, found the records that exist.
	chosen []LeaseID
	found  map[record.Offset]*bufferedRecord
	next   record.Offset
}

// choose picks the leases.
func (c *claim) choose() {
	set, looked := c.d.Set(), 0
	c.next = -1
	for _, o := range c.spec.Offsets {
		if l := set.TimedLease(o); l != nil && c.idle(l) {
			c.chosen = append(c.chosen, l.ID)
		}
	}
	if c.spec.Offsets != nil {
		return
	}
	set.TimedLeases(c.spec.From, func(l *lease.TimedLease) bool {
		if len(c.chosen) == c.spec.Max || c.spec.Look > 0 && looked == c.spec.Look {
			c.next = l.Offset
			return false
		}
		if looked++; c.idle(l) {
			c.chosen = append(c.chosen, l.ID)
		}
		return true
	})
}

func (c *claim) idle(l *lease.TimedLease) bool {
	return int64(c.d.q.logTime()-l.Since) >= c.spec.MinIdle
}

// read reads the records, on any goroutine.
func (c *claim) read() error {
	var r readBuffer
	defer r.release()
	for _, id := range c.chosen {
		f, known := r.seek(id.Offset)
		if !known {
			r.release()
			l := readRequest{from: id.Offset, limit: c.d.part.HighWatermark(), size: 1}
			if err := l.readInto(&r, c.d.queue); err != nil {
				return err
			}
			f, _ = r.seek(id.Offset)
		}
		if f != nil && f.record.Offset == id.Offset {
			c.found[id.Offset] = &bufferedRecord{record: f.record.Clone(), time: f.time, level: f.level}
		}
	}
	return nil
}

// transfer transfers the chosen loans that have not changed meanwhile.
func (c *claim) transfer() {
	d := c.d
	got := Claimed{Next: c.next}
	var ds []Delivery
	for _, id := range c.chosen {
		l := d.Set().TimedLease(id.Offset)
		if l == nil || l.ID != id {
			continue
		}
		x := Delivery{Record: record.Record{Offset: id.Offset}, Redelivered: true, Priority: l.Priority}
		if f := c.found[id.Offset]; f != nil {
			x.Record = f.record
		} else if !c.spec.IDs {
			d.SettleTimedLease(id, Accept, false)
			got.Gone = append(got.Gone, id.Offset)
			continue
		}
		g, ok := d.Claim(l, lease.TimedLeaseChange{
			Owner: c.spec.Owner, For: c.spec.For, Idle: c.spec.Idle, Attempts: c.spec.Attempts,
		})
		if ok {
			x.Lease, x.Attempts = g.Lease, g.Attempts
			ds = append(ds, x)
		}
	}
	if len(ds)+len(got.Gone) == 0 {
		c.spec.Done(got, nil)
		return
	}
	d.pending.add(&pendingDelivery{deliveries: ds, done: func(kept []Delivery, err error) {
		got.Deliveries = kept
		c.spec.Done(got, err)
	}})
	d.workNow()
}
