package rabbit

import (
	"math"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// With link credit, the client says how many more deliveries it wants, and settling returns none.
// The broker gets that credit in portions. Deliveries in transit may find that the credit was
// lowered, used by another partition, or that the protocol cannot send. They are held, and go back
// to their queue if that lasts, so that other consumers get them.

// LinkSpec describes a subscription with link credit. It must be its channel's only one.
type LinkSpec struct {
	Protocol LinkProtocol
	// Presettled accepts each message when it is sent.
	Presettled bool
	// Filter, if not nil, is called like Protocol's methods. A stream skips the messages that it
	// refuses. A queue's message is not sent, and returns when the channel is released.
	Filter func(*message.Delivery) bool
}

// LinkProtocol is the flow control of a subscription. Its methods are called like those of
// ChannelProtocol that append.
type LinkProtocol interface {
	// Ready reports whether a delivery can be sent now. After false, the protocol must call
	// Subscription.Resume when that changes.
	Ready() bool
	// AppendCredit reports the link's state: as an echo, or at the end of a drain.
	AppendCredit(b []byte, c Credit) []byte
}

// Credit is the flow state of a link.
type Credit struct {
	// Count is the number of deliveries and of drained credit so far, modulo 2^32. Credit more may follow.
	Count, Credit uint32
	// Available is the number of ready messages. Only the server sets it.
	Available uint32
	// Drain asks for, or reports, the use of all credit.
	Drain bool
}

// Update sets the credit from the client's view, whose count may lag behind c.Count.
func (c *Credit) Update(count, credit uint32) {
	c.Credit = uint32(min(max(int64(credit)-int64(int32(c.Count-count)), 0), math.MaxUint32))
}

// link is the state of a subscription with link credit. The channel's mu guards it.
type link struct {
	LinkSpec
	state   Credit
	stalled bool // Protocol.Ready has returned false
	// round counts the calls of SetCredit. In this round's drain, emptied parts had no more messages.
	round, emptied int
	requeueDue     bool // requeueHeld is scheduled
}

// drains reports whether a drain is in progress. l may be nil.
func (l *link) drains() bool { return l != nil && l.state.Drain }

// open reports whether a delivery may be sent now. The outbox is locked.
func (l *link) open() bool {
	if l.state.Credit == 0 {
		return false
	}
	l.stalled = !l.Protocol.Ready()
	return !l.stalled
}

// Settles reports whether the subscription's deliveries need Channel.Settle.
func (c *Subscription) Settles() bool { return !c.link.Presettled && c.stream == nil }

// SetCredit takes the client's view of the link, which may lag behind the deliveries.
func (c *Subscription) SetCredit(seen Credit, echo bool) {
	ch, l := c.ch, c.link
	if seen.Drain {
		ch.AwaitPending() // the client expects what it has just published or released
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.closed {
		return
	}
	l.state.Update(seen.Count, seen.Credit)
	l.state.Drain, l.emptied = seen.Drain, 0
	l.round++
	c.resumeLocked()
	c.retractLocked()
	if echo && !seen.Drain {
		c.reportCreditLocked()
	}
}

// Resume continues after LinkProtocol.Ready has returned false.
func (c *Subscription) Resume() {
	c.ch.mu.Lock()
	defer c.ch.mu.Unlock()
	c.link.stalled = false
	c.resumeLocked()
}

// resumeLocked sends held deliveries, and asks for more.
func (c *Subscription) resumeLocked() {
	if ch := c.ch; len(ch.held) > 0 && c.guard.Check() == nil {
		ch.out.append(func(b []byte) []byte {
			for ; len(ch.held) > 0 && c.link.open(); ch.held = ch.held[1:] {
				h := &ch.held[0]
				ch.unholdLocked(h)
				b = h.consumer.transferLocked(b, &h.message, h.lease)
				*h = heldDelivery{}
			}
			return b
		})
		ch.flushAcceptedLocked()
	}
	c.requestCreditLocked()
}

// linkCreditLocked returns how many more deliveries the broker may send.
func (c *Subscription) linkCreditLocked() int {
	if c.link.stalled {
		return 0
	}
	return int(min(c.link.state.Credit, math.MaxInt32)) - len(c.ch.held)
}

// offerLocked sends or holds a delivery.
func (c *Subscription) offerLocked(b []byte, d *message.Delivery, lease queues.LeaseID) []byte {
	if len(c.ch.held) == 0 && c.link.open() {
		return c.transferLocked(b, d, lease)
	}
	c.holdLocked(d, lease)
	c.retractLocked()
	c.primary().scheduleRequeueLocked()
	return b
}

// transferLocked uses one credit for a delivery.
func (c *Subscription) transferLocked(b []byte, d *message.Delivery, lease queues.LeaseID) []byte {
	l := c.link
	if l.Filter != nil && !l.Filter(d) {
		return b
	}
	l.state.Count++
	l.state.Credit--
	if l.Presettled && c.queue != nil && c.stream == nil {
		c.ch.accepted = append(c.ch.accepted, lease)
	}
	return c.sendLocked(b, d, c.ch.unacked.add(delivery{lease: lease, live: c.Settles()}))
}

// scheduleRequeueLocked gives the client maxHoldTime to take a held delivery.
func (c *Subscription) scheduleRequeueLocked() {
	ch, l := c.ch, c.link
	if l.requeueDue {
		return
	}
	l.requeueDue = true
	count := l.state.Count
	ch.server.opts.Clock.AfterFunc(maxHoldTime, func() { c.requeueHeld(count) })
}

// requeueHeld returns the held deliveries, unless the link has moved on from count. Direct replies
// have no queue, and are dropped only if memory is scarce.
func (c *Subscription) requeueHeld(count uint32) {
	ch, l := c.ch, c.link
	ch.mu.Lock()
	defer ch.mu.Unlock()
	l.requeueDue = false
	if len(ch.held) == 0 {
		return
	}
	if l.state.Count != count || c.queue == nil && !ch.memory.Answers.Scarce() {
		c.scheduleRequeueLocked()
		return
	}
	leases := make([]queues.LeaseID, len(ch.held))
	for i := range ch.held {
		ch.unholdLocked(&ch.held[i])
		leases[i] = ch.held[i].lease
	}
	ch.held = nil
	if c.queue == nil {
		ch.counts[stats.Dropped].Add(int64(len(leases)))
		return
	}
	l.emptied = 0
	l.round++
	ch.Broker().Queues.Settle(ch.leases, queues.Release, leases, nil)
}

// drainLocked takes the next step of a drain. The parts are drained in turn, each with one portion
// of credit after another until it leaves some unused.
func (c *Subscription) drainLocked() {
	ch, l, parts := c.ch, c.link, []*Subscription{c}
	if c.topic != nil {
		parts = c.topic.parts
	}
	switch {
	case c.ended || ch.closed, l.state.Credit > 0 && l.stalled:
		return
	case l.state.Credit == 0 || l.emptied == len(parts) || c.queue == nil:
		c.endDrainLocked()
		return
	}
	p, round := parts[l.emptied], l.round
	if p.draining {
		return
	}
	p.want = p.wantLocked()
	if !p.grantLocked() {
		c.requestCreditLocked()
		return
	}
	p.draining = true
	p.broker.Drain(func() {
		ch.Post(func() {
			ch.mu.Lock()
			defer ch.mu.Unlock()
			if p.credit > 0 && l.round == round {
				l.emptied++
			}
			p.credit, p.draining = 0, false
			c.requestCreditLocked()
			ch.out.wakeWriter() // the writer grants credit
		})
	})
}

// endDrainLocked uses up the remaining credit, and tells the client.
func (c *Subscription) endDrainLocked() {
	s := &c.link.state
	s.Count, s.Credit = s.Count+s.Credit, 0
	c.reportCreditLocked()
	s.Drain = false
	c.requestCreditLocked() // withdraws the credit of a topic's other parts
}

func (c *Subscription) reportCreditLocked() {
	state, ready := c.link.state, int64(len(c.ch.held))
	if c.queue != nil && c.stream == nil {
		c.each(func(p *Subscription) { ready += readyIn(p.queue) })
	}
	state.Available = uint32(min(max(ready, 0), math.MaxUint32))
	c.ch.out.append(func(b []byte) []byte { return c.link.Protocol.AppendCredit(b, state) })
}

// LimitsReturns reports whether the subscription's queue has a delivery limit or a retry backoff.
func (c *Subscription) LimitsReturns() bool {
	s := c.queue.Settings()
	return s != nil &&
		(s.DeliveryLimit >= 0 && s.DeliveryLimit != lease.CountOnly || s.ReceiveLimit > 0 || s.Retry.First > 0 || s.Retry.Attempts > 0)
}
