package queues

import (
	"github.com/polylog-mq/polylog/internal/broker/guard"
)

// A reader's Guard exists only on the reader's node. If that node leads, the dispatcher checks the
// Guard before it assigns a record. Otherwise the leader cannot know the decision, so it leases
// every record, even to a no-ack reader. The forwarder checks the Guard when the record arrives,
// and then releases the lease or, for a no-ack reader, accepts it.

// dismissRefused ends the Get or the consumer that is next in turn if its Guard refuses it, and
// reports whether it did.
func (d *dispatcher) dismissRefused() bool {
	if len(d.requests) > 0 {
		get := d.requests[0]
		err := get.guard.Check()
		if err != nil {
			d.requests = d.requests[1:]
			get.fail(err)
		}
		return err != nil
	}
	c, ok := d.NextConsumer().User.(*Consumer)
	if !ok { // waiting Receives are next, and their callers release what they may not have
		return false
	}
	err := c.spec.Guard.Check()
	if err == nil {
		return false
	}
	d.flushDeliveries() // the consumer was allowed its earlier records, which may be settled already
	c.dispatcher, c.cancelled = nil, true
	d.Remove(&c.lease)
	d.releasePending(c)
	d.q.forwarder.unregister(c)
	if c.spec.Cancelled != nil {
		c.spec.Cancelled(err)
	}
	return true
}

// dismiss ends a consumer that its Guard has refused, and returns the deliveries that have arrived for it.
func (f *forwarder) dismiss(c *Consumer, arrived []Delivery, refusal error) {
	// The records return while the consumer has no credit and is still attached. If it were
	// cancelled first, the next single active consumer would get later records before them.
	c.credit = 0
	f.sendCredit(c)
	f.settle(c.spec.Session, Release, leasesOf(arrived), nil, nil)
	f.evict(c, refusal)
}

// admitGot handles the record that the leader has leased to a Get. It returns the Guard's refusal, or nil.
func (f *forwarder) admitGot(s *Session, q *Queue, d *Delivery, noAck bool, g *guard.Guard) error {
	f.hold(s, heldOf(d, q))
	err := g.Check()
	switch {
	case err != nil:
		f.settle(s, Release, []LeaseID{d.Lease}, nil, nil)
	case noAck:
		f.settle(s, Accept, []LeaseID{d.Lease}, nil, nil)
	}
	return err
}

func leasesOf(ds []Delivery) []LeaseID {
	ids := make([]LeaseID, len(ds))
	for i := range ds {
		ids[i] = ds[i].Lease
	}
	return ids
}
