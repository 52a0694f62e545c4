package queues

import (
	"hash/fnv"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// pendingDelivery holds deliveries for one consumer, Get or Receive. They wait until
// the report that records them is applied and, for a strict dispatcher, until it is
// certain that no other node leads.
type pendingDelivery struct {
	consumer   *Consumer // nil: it is for a Get or a Receive
	get        *request
	done       func([]Delivery, error) // if set, replaces x.consumer and x.get
	deliveries []Delivery              // deep copies, not slices of a read buffer
	size       int

	report    uint64 // number of the report that logs them; 0 if none yet
	confirmed bool
	ledAt     time.Duration // the monotonic time at which this node is known to have led
}

// fail answers the waiting request, if any, with an error.
func (x *pendingDelivery) fail(err error) {
	switch {
	case x.done != nil:
		x.done(nil, err)
	case x.get != nil:
		x.get.fail(err)
	}
}

// pendingDeliveries are a dispatcher's pending deliveries, in the order of assignment.
type pendingDeliveries struct {
	list     []*pendingDelivery
	size     int
	checking bool // a leadership check is in flight
	armed    bool // a retry timer is set
}

func (h *pendingDeliveries) full() bool {
	return len(h.list) >= maxPending || h.size >= maxPendingBytes
}

func (h *pendingDeliveries) add(x *pendingDelivery) {
	for i := range x.deliveries {
		r := &x.deliveries[i].Record
		x.size += len(r.Key) + len(r.Value)
	}
	h.size += x.size
	h.list = append(h.list, x)
}

// unreported reports whether a pending delivery is not yet included in any report.
func (h *pendingDeliveries) unreported() bool {
	return slices.ContainsFunc(h.list, func(x *pendingDelivery) bool { return x.report == 0 })
}

// markReported notes that a report covers all pending deliveries not yet reported.
func (h *pendingDeliveries) markReported(r *report) {
	for _, x := range h.list {
		if x.report == 0 {
			x.report = r.number
		}
	}
}

// unmarkReported notes that a report did not get into the log.
func (h *pendingDeliveries) unmarkReported(r *report) {
	for _, x := range h.list {
		if x.report == r.number {
			x.report = 0
		}
	}
}

// markConfirmed notes that a report was applied.
func (h *pendingDeliveries) markConfirmed(r *report) {
	for _, x := range h.list {
		if x.report == r.number {
			x.confirmed, x.ledAt = true, r.filledAt
		}
	}
}

func (h *pendingDeliveries) close(reason error) {
	for _, x := range h.list {
		x.fail(reason)
	}
	*h = pendingDeliveries{}
}

// cloned returns deep copies of deliveries.
func cloned(ds []Delivery) []Delivery {
	own := make([]Delivery, len(ds))
	for i := range ds {
		own[i] = ds[i]
		own[i].Record = ds[i].Record.Clone()
	}
	return own
}

// deliverConfirmed hands over the confirmed deliveries, in the order of
// assignment.
func (d *dispatcher) deliverConfirmed() {
	h := &d.pending
	for len(h.list) > 0 {
		x := h.list[0]
		if (!x.confirmed || d.Strict() && !d.leadershipConfirmed(x)) && !fault.On(fault.EagerOwner) {
			return
		}
		h.list[0] = nil
		h.list = h.list[1:]
		if len(h.list) == 0 {
			h.list = nil
		}
		h.size -= x.size
		d.deliverPending(x)
	}
}

// deliverPending hands over the deliveries whose leases were not revoked while they were
// pending.
func (d *dispatcher) deliverPending(x *pendingDelivery) {
	d.confirmedAt = x.ledAt
	holder := x.holder()
	kept := x.deliveries[:0]
	brief := x.get != nil && x.get.receive != nil && x.get.receive.For == 0 // such a lease has already expired
	for _, y := range x.deliveries {
		if l := d.Set().TimedLease(y.Lease.Offset); l != nil && l.ID == y.Lease {
			y.First = l.First // set by now, since the lease is logged
		}
		if brief || d.Holds(holder, y.Lease) {
			kept = append(kept, y)
		}
	}
	switch {
	case x.done != nil:
		x.done(kept, nil)
	case x.get != nil && x.get.receive != nil:
		if x.get.cancelled {
			for _, y := range kept {
				d.SettleTimedLease(y.Lease, lease.Release, true)
			}
			kept = nil
		}
		d.recordAttempt(x.get, kept)
		x.get.answer(kept, nil)
	case len(kept) == 0:
		x.fail(replica.ErrStopped) // its session has ended
	case x.get != nil:
		d.autoAck(holder, x.get.consumer.NoAck, kept)
		x.get.done(&kept[0], d.Ready(), true, nil)
	default:
		d.autoAck(holder, x.consumer.spec.NoAck, kept)
		x.consumer.latest = kept[0].Lease
		x.consumer.spec.Deliver(kept)
	}
}

// releasePending requeues the records of a cancelled consumer that it has not received yet.
func (d *dispatcher) releasePending(c *Consumer) {
	for _, x := range d.pending.list {
		for i := 0; i < len(x.deliveries) && x.consumer == c; i++ {
			d.Settle(x.holder(), x.deliveries[i].Lease, lease.Release)
		}
	}
}

// holder returns the holder of the leases, nil if they are timed leases.
func (x *pendingDelivery) holder() *lease.Holder {
	switch {
	case x.consumer != nil:
		return x.consumer.lease.Holder
	case x.get != nil:
		return x.get.consumer.Holder
	}
	return nil
}

// autoAck settles the deliveries of a no-ack consumer or Get.
func (d *dispatcher) autoAck(h *lease.Holder, noAck bool, ds []Delivery) {
	for i := range ds {
		if noAck {
			d.Settle(h, ds[i].Lease, lease.Accept)
		}
	}
}

// leadershipConfirmed reports whether it is certain that no other node has led since the
// deliveries were assigned, and that no earlier leader is still delivering. If not, it asks the
// majority or sets a timer, which later resumes the dispatcher.
func (d *dispatcher) leadershipConfirmed(x *pendingDelivery) bool {
	if d.q.shard.LeadsAlone() {
		return true
	}
	h, now := &d.pending, d.q.clock.Mono()
	if wait := d.q.ledSince + newLeaderGrace - now; wait > 0 && (len(d.q.unattached) > 0 || !d.q.shard.Shared()) {
		d.retryPending(wait)
		return false
	}
	if now-x.ledAt <= leaderLease {
		return true
	}
	if !h.checking {
		h.checking = true
		d.q.shard.ConfirmLead(func(err error) {
			d.q.shard.Post(func() { d.onLeadershipCheck(now, err) })
		})
	}
	return false
}

// onLeadershipCheck handles the majority's answer to whether this node still led at the
// given time.
func (d *dispatcher) onLeadershipCheck(at time.Duration, err error) {
	d.pending.checking = false
	switch {
	case d.closed:
	case err != nil:
		d.retryPending(shard.ResendDelay)
	default:
		for _, x := range d.pending.list {
			if x.confirmed {
				x.ledAt = max(x.ledAt, at)
			}
		}
		d.workNow()
	}
}

// retryPending retries the pending deliveries after a delay.
func (d *dispatcher) retryPending(after time.Duration) {
	if d.pending.armed {
		return
	}
	d.pending.armed = true
	d.q.clock.AfterFunc(after+time.Millisecond, func() {
		d.q.shard.Post(func() {
			d.pending.armed = false
			d.workNow()
		})
	})
}

// groupOf returns the message group of a key, which is the key's hash; records without a key
// form one group. Two keys with the same hash share a group, so their records wait for each
// other, which is harmless.
func groupOf(key []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(key) // it cannot fail
	return max(h.Sum64(), 1)
}
