package queues

import (
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A queue that is sealed or in the trash keeps its dispatcher, which still has to log the outcomes that it has received.
// It has no clients, and delivers, expires and dead-letters nothing.

// suspended reports whether this node's replica has the queue sealed or in the trash. It is called on the shard's loop.
func (q *Queue) suspended() bool {
	state := q.part.LastReplica().State()
	return state != nil && (state.Sealed() || state.Trashed())
}

// dismissClients ends all consumers and requests, as a deletion does. The records that they hold become ready,
// and that does not count as a failed delivery.
func (d *dispatcher) dismissClients() {
	for _, x := range d.pending.list {
		for i := 0; i < len(x.deliveries) && x.holder() == nil; i++ {
			d.SettleTimedLease(x.deliveries[i].Lease, lease.Release, true)
		}
	}
	consumers := append([]*lease.Consumer(nil), d.Consumers()...)
	d.failClients(route.ErrUnknownQueue)
	for _, c := range consumers {
		d.Remove(c)
	}
	var held []sessionLease
	for _, h := range d.holders {
		for _, x := range d.HeldBy(&h.Holder) {
			held = append(held, sessionLease{x, h.session})
		}
	}
	sortLeases(held)
	for _, x := range held {
		d.Settle(&d.holders[x.session.number].Holder, x.ID, lease.Release)
	}
	d.reserved = nil
}
