package rabbit

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// A prefetch count that spans several queues or partitions is granted to each of them, because the next
// message may arrive in any. So a client can be assigned more than it may get, and the surplus is held.
// A job may take hours, so a held delivery returns to its queue when another consumer has nothing to do.
// A channel that stays full also gives up its unused credit, so that it is not assigned more.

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
	if ch.closed {
		return
	}
	if ch.fullLocked() {
		ch.setLimitLocked(ch.limit)
	}
	if ch.Broker().Has(member.UnsentReleases) {
		ch.yieldLocked()
	}
	if len(ch.held) > 0 {
		ch.scheduleYieldLocked()
	}
	ch.out.wakeWriter() // the writer adjusts the credit
}

func (ch *Channel) yieldLocked() {
	var returned settling
	ch.held = slices.DeleteFunc(ch.held, func(h heldDelivery) bool {
		c := h.consumer
		if !h.leased() || !hasIdleConsumer(c.queue) {
			return false
		}
		returned.add(ch.releaseOf(&h), h.lease)
		ch.unholdLocked(&h)
		c.countLocked(-1)
		c.requestCreditLocked()
		return true
	})
	for outcome, leases := range returned {
		if len(leases) > 0 {
			ch.Broker().Queues.Settle(ch.leases, queues.Outcome(outcome), leases, nil)
		}
	}
}

// hasIdleConsumer reports whether a queue with several consumers has unused credit. Counts lag, so that may be
// the caller's own, in which case yielding is needless but harmless. A sole consumer never yields, because a
// later message in transit could overtake the returned one.
func hasIdleConsumer(q *queues.Queue) bool {
	if q.Stats().Consumers < 2 {
		return false
	}
	idle, _ := q.UnusedCredit()
	return idle
}
