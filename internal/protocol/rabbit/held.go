package rabbit

import (
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// heldDelivery is a delivery that waits for a pause, a prefetch limit, link credit or a session window.
type heldDelivery struct {
	consumer *Subscription
	lease    queues.LeaseID
	message  message.Delivery
}

// reserved returns the bytes of the memory budget that h holds. A delivery that waits for a prefetch
// limit holds none: it may wait as long as the client works, and other clients would wait with it.
func (h *heldDelivery) reserved() int {
	if h.consumer.link == nil {
		return 0
	}
	return len(h.message.Body) + len(h.message.Properties) + len(h.message.Sections) + overheadGuess
}

// leased reports whether h can go back to a queue. Direct replies and a stream's messages have none, and
// those of a no-ack consumer are settled already.
func (h *heldDelivery) leased() bool { return h.consumer.broker != nil && !h.consumer.noAck }

// holdLocked keeps a copy of a delivery.
func (c *Subscription) holdLocked(d *message.Delivery, lease queues.LeaseID) {
	ch, h := c.ch, heldDelivery{consumer: c, lease: lease, message: d.Clone()}
	if c.topic != nil {
		c.topic.holding++
	}
	ch.held = append(ch.held, h)
	ch.heldMemory.Resize(ch.heldMemory.Size() + h.reserved())
}

// unholdLocked accounts for a delivery that the caller removes from ch.held.
func (ch *Channel) unholdLocked(h *heldDelivery) {
	if w := h.consumer.topic; w != nil {
		w.holding--
	}
	ch.heldMemory.Resize(ch.heldMemory.Size() - h.reserved())
}

// releaseHeldLocked sends the held deliveries that now fit the limit. If capacity
// remains, it queues the parked consumers for credit.
func (ch *Channel) releaseHeldLocked() {
	ch.sendHeldLocked()
	ch.flushAcceptedLocked()
	if ch.fullLocked() {
		return
	}
	for _, c := range ch.parked {
		ch.Client.creditRequests.add(c)
	}
	clear(ch.parked)
	ch.parked = ch.parked[:0]
}

func (ch *Channel) sendHeldLocked() {
	if len(ch.held) == 0 || ch.held[0].consumer.link != nil { // settling returns no link credit
		return
	}
	kept, i := ch.held[:0], 0
	for ; i < len(ch.held) && !ch.fullLocked(); i++ {
		h := &ch.held[i] // a copy would escape to the heap
		if h.consumer.fullLocked() {
			kept = append(kept, *h)
			continue
		}
		ch.unholdLocked(h)
		if !h.consumer.noAck {
			ch.counted++
		}
		tag := ch.unacked.add(delivery{lease: h.lease, consumer: h.consumer, live: !h.consumer.noAck})
		ch.out.append(func(b []byte) []byte { return h.consumer.sendLocked(b, &h.message, tag) })
	}
	if len(kept) == 0 {
		ch.held = ch.held[i:]
		return
	}
	rest := append(kept, ch.held[i:]...)
	clear(ch.held[len(rest):])
	ch.held = rest
}

// dropHeld requeues the deliveries held back for a subscription.
func (ch *Channel) dropHeld(c *Subscription) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	kept := ch.held[:0]
	for _, h := range ch.held {
		if h.consumer.primary() == c {
			ch.unholdLocked(&h)
			ch.settling.add(ch.releaseOf(&h), h.lease)
		} else {
			kept = append(kept, h)
		}
	}
	clear(ch.held[len(kept):])
	ch.held = kept
	ch.touch()
}

// dropAllHeld is dropHeld for a channel that ends, so that its end does not count as a failed attempt of
// messages that the client never saw. The credit goes first, or they would come straight back.
func (ch *Channel) dropAllHeld() {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for i := range ch.held {
		h := &ch.held[i]
		ch.unholdLocked(h)
		if h.leased() {
			h.consumer.primary().each((*Subscription).endLocked)
			ch.settling.add(ch.releaseOf(h), h.lease)
		}
	}
	ch.held = nil
}

// endLocked withdraws the consumer's credit for good.
func (c *Subscription) endLocked() {
	c.ended = true
	if c.credit > 0 && c.broker != nil && !c.draining {
		c.broker.Grant(int32(-c.credit))
		c.credit = 0
	}
}

// releaseOf returns the outcome that gives a held delivery back to its queue.
func (ch *Channel) releaseOf(h *heldDelivery) queues.Outcome {
	if h.message.Redelivered || !ch.Broker().Has(member.UnsentReleases) {
		return queues.Release
	}
	return queues.ReleaseUnsent
}
