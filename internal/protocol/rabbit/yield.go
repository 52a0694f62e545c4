package rabbit

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// A prefetch count that spans several queues or partitions is granted to each of them, because the next
// message may arrive in any. So a client can be assigned more than it may get, and the surplus is held.
// A job may take hours, so a held delivery returns to its queue when another consumer has nothing to do.

// scheduleYieldLocked makes sure that yieldHeld runs soon.
func (ch *Channel) scheduleYieldLocked() {
	if !ch.yieldDue {
		ch.yieldDue = true
		ch.server.opts.Clock.AfterFunc(yieldInterval, ch.yieldHeld)
	}
}

// yieldHeld returns the held deliveries that another consumer waits for, and repeats while any are left.
func (ch *Channel) yieldHeld() {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.yieldDue = false
	if ch.Broker().Has(member.UnsentReleases) {
		ch.yieldLocked()
	}
	if len(ch.held) > 0 {
		ch.scheduleYieldLocked()
	}
}

func (ch *Channel) yieldLocked() {
	var redelivered, unsent []queues.LeaseID
	ch.held = slices.DeleteFunc(ch.held, func(h heldDelivery) bool {
		c := h.consumer
		if !c.shouldYieldLocked() {
			return false
		}
		if h.message.Redelivered {
			redelivered = append(redelivered, h.lease)
		} else {
			unsent = append(unsent, h.lease)
		}
		ch.unholdLocked(&h)
		c.countLocked(-1)
		c.retractLocked() // or the message would come back here
		c.requestCreditLocked()
		return true
	})
	if len(redelivered)+len(unsent) > 0 {
		ch.Broker().Queues.Settle(ch.leases, queues.Release, redelivered, nil)
		ch.Broker().Queues.Settle(ch.leases, queues.ReleaseUnsent, unsent, nil)
		ch.out.wakeWriter() // the writer grants credit
	}
}

// shouldYieldLocked reports whether a queue with several consumers has unused credit. That credit may be this
// consumer's own, in which case yielding is needless but harmless. A sole consumer never yields, because a later
// message in transit could overtake the returned one. A no-ack consumer's deliveries are settled already.
func (c *Subscription) shouldYieldLocked() bool {
	if c.noAck || c.broker == nil || c.queue.Stats().Consumers < 2 {
		return false
	}
	idle, _ := c.queue.UnusedCredit()
	return idle
}
