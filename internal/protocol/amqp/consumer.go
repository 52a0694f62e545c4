package amqp

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// consumeState is a connection's state for its consumers and their deliveries.
type consumeState struct {
	creditRequests creditRequests // has its own lock
	creditMemory   creditMemory   // has its own lock
	streamer       streamer       // has its own lock
	// topicConsumers are the consumers of topics; partitionsCheckedAt is when they were last
	// checked for new partitions, in ms.
	topicConsumers      []*consumer
	partitionsCheckedAt int64
	turn                int           // rotates basic.get over a topic's partitions
	ack                 wire.BasicAck // reused for decoding
	// consumed is set by the first basic.consume. Any goroutine may read it.
	consumed atomic.Bool
}

// consumer is a consumer of a channel. The channel's mu guards its mutable fields.
type consumer struct {
	ch       *channel
	tag      []byte
	queue    *queues.Queue
	noAck    bool
	prefetch int // 0: unlimited
	broker   *queues.Consumer
	topic    *topicConsumer // shared state, if it consumes a topic's partition
	stream   *stream        // set instead of c.broker if the consumer reads a log

	unacked   int // delivered, or held, and not acknowledged
	credit    int // deliveries that the broker may still send
	want      int // target credit, if this consumes one partition for a topic consumer
	average   int // mean message size in bytes
	requested bool
	ended     bool

	// allowedBy is the snapshot that the consumer was last authorized against; see revokedLocked.
	allowedBy *access.Snapshot
	revoked   bool

	convert converter

	exclusive bool
	arguments wire.Table
}

// window returns the maximum number of deliveries that may be in transit from the broker to the
// outbox.
func (c *consumer) window() int {
	if c.average == 0 {
		return minWindow
	}
	return min(max(windowBytes/c.average, minWindow), maxWindow)
}

// wantLocked returns how much credit the consumer should have.
func (c *consumer) wantLocked() int {
	return min(c.window(), c.freeLocked(c.unacked))
}

// freeLocked returns how many more deliveries the prefetch limits allow, given the
// consumer's unacked count.
func (c *consumer) freeLocked(unacked int) int {
	n := math.MaxInt
	if c.prefetch > 0 {
		n = c.prefetch - unacked
	}
	if room := c.ch.limit - c.ch.counted; c.ch.limit > 0 && (!c.noAck || room <= 0) {
		n = min(n, room) // a no-ack consumer is limited only while the channel is full
	}
	return n
}

// requestCreditLocked queues the consumer for more credit if it is running low.
func (c *consumer) requestCreditLocked() {
	c = c.primary()
	if c.requested || c.ended || c.topic == nil && c.credit > c.window()/2 || c.topic != nil && !c.topic.started {
		return
	}
	c.requested = true
	c.ch.session.creditRequests.add(c)
}

// grantCredit grants credit to the queued consumers, unless the outbox is congested.
func (s *session) grantCredit() {
	if s.out.congested() {
		return // the writer calls grantCredit again later
	}
	s.streamer.resume()
	for _, c := range s.creditRequests.take() {
		c.ch.mu.Lock()
		c.requested = false
		if c.stream != nil {
			c.ch.mu.Unlock()
			s.streamer.add(c)
			continue
		}
		if c.topic != nil && c.topic.planLocked() {
			c.replanLaterLocked()
		}
		granted := true
		c.each(func(p *consumer) { granted = p.grantLocked() && granted })
		if c.ch.fullLocked() {
			c.requested = true
			c.ch.parked = append(c.ch.parked, c)
		} else if !granted {
			c.requestCreditLocked()
		}
		c.ch.mu.Unlock()
	}
}

// fullLocked reports whether the channel's prefetch limit is reached.
func (ch *channel) fullLocked() bool { return ch.limit > 0 && ch.counted >= ch.limit }

// deliver takes deliveries from the broker, on a shard's loop.
func (c *consumer) deliver(ds []queues.Delivery) {
	ch := c.ch
	ch.mu.Lock()
	c.credit -= len(ds)
	if ch.closed || c.revokedLocked() {
		ch.mu.Unlock()
		return
	}
	for i := range ds {
		size := len(ds[i].Record.Value)
		c.average += (size+overheadGuess-c.average)/8 + 1
	}
	// The output wakes the writer, which must find the request for credit before it sleeps again.
	c.requestCreditLocked()
	ch.out.append(func(b []byte) []byte {
		for i := range ds {
			b = c.appendLocked(b, &ds[i])
		}
		return b
	})
	c.deliveredLocked()
	c.requestCreditLocked() // deliveredLocked may have withdrawn credit
	ch.mu.Unlock()
}

// retractLocked withdraws the credit that exceeds a new channel-wide prefetch count, so that
// messages that cannot be delivered stay in the queue. It skips topic consumers, whose credit
// is redistributed over their partitions separately.
func (c *consumer) retractLocked() {
	if c.topic != nil || c.broker == nil || c.ended || c.credit <= 0 {
		return
	}
	if n := max(c.wantLocked(), 0) - c.credit; n < 0 {
		c.credit += n
		c.broker.Grant(int32(n))
	}
}

// overheadGuess is the estimated size of a message without its body, in bytes.
const overheadGuess = 128

// appendLocked appends a delivery to the output, or holds it back if the channel has reached
// its prefetch limit.
func (c *consumer) appendLocked(b []byte, d *queues.Delivery) []byte {
	ch := c.ch
	m := c.convert.delivered(d, c.queue)
	if c.noAck {
		return c.sendLocked(b, &m, d.Redelivered, ch.unacked.add(delivery{}))
	}
	full := c.fullLocked()
	c.countLocked(1)
	if w := c.topic; full || w != nil && w.holding > 0 || ch.fullLocked() || ch.limit > 0 && len(ch.held) > 0 {
		if w != nil {
			w.holding++
		}
		ch.held = append(ch.held, heldDelivery{
			consumer: c, lease: d.Lease, redelivered: d.Redelivered, message: m.clone(),
		})
		return b
	}
	ch.counted++
	return c.sendLocked(b, &m, d.Redelivered, ch.unacked.add(delivery{lease: d.Lease, consumer: c, live: true}))
}

// sendLocked appends the frames of a delivery.
func (c *consumer) sendLocked(b []byte, m *message, again bool, tag uint64) []byte {
	ch := c.ch
	if c.noAck {
		ch.counts.count(deliveredAuto)
	} else {
		ch.counts.count(deliveredManual)
	}
	if again {
		ch.counts.count(redelivered)
	}
	ch.traceDelivery(c.queue, m, again)
	ch.deliver = wire.BasicDeliver{
		ConsumerTag: c.tag, DeliveryTag: tag, Redelivered: again, Exchange: m.exchange, RoutingKey: m.key,
	}
	b = ch.deliver.Append(b, ch.number)
	ch.deliver = wire.BasicDeliver{} // it would keep the record's read buffer alive
	b = wire.AppendRawContentHeader(b, ch.number, uint64(len(m.body)), m.properties)
	return wire.AppendBody(b, ch.number, m.body, ch.frameMax)
}

// heldDelivery is a delivery held back by the channel's prefetch limit.
type heldDelivery struct {
	consumer    *consumer
	lease       queues.LeaseID
	redelivered bool
	message     message
}

// clone returns a deep copy of the message.
func (m *message) clone() message {
	return message{
		exchange: slices.Clone(m.exchange), key: slices.Clone(m.key),
		properties: slices.Clone(m.properties), body: slices.Clone(m.body),
	}
}

// releaseHeldLocked sends the held deliveries that now fit the limit. If capacity
// remains, it queues the parked consumers for credit.
func (ch *channel) releaseHeldLocked() {
	ch.sendHeldLocked()
	if ch.fullLocked() {
		return
	}
	for _, c := range ch.parked {
		ch.session.creditRequests.add(c)
	}
	clear(ch.parked)
	ch.parked = ch.parked[:0]
}

func (ch *channel) sendHeldLocked() {
	kept, i := ch.held[:0], 0
	for ; i < len(ch.held) && !ch.fullLocked(); i++ {
		h := ch.held[i]
		if h.consumer.fullLocked() {
			kept = append(kept, h)
			continue
		}
		if w := h.consumer.topic; w != nil {
			w.holding--
		}
		ch.counted++
		tag := ch.unacked.add(delivery{lease: h.lease, consumer: h.consumer, live: true})
		ch.out.append(func(b []byte) []byte { return h.consumer.sendLocked(b, &h.message, h.redelivered, tag) })
	}
	if len(kept) == 0 {
		ch.held = ch.held[i:]
		return
	}
	rest := append(kept, ch.held[i:]...)
	clear(ch.held[len(rest):])
	ch.held = rest
}

// cancelled handles a cancellation by the broker: the queue was deleted or its leader
// changed.
func (c *consumer) cancelled(reason error) {
	if errors.Is(reason, broker.ErrConsumerTimeout) {
		return // timedOut closes the channel instead
	}
	ch := c.ch
	ch.mu.Lock()
	notify := !ch.closed && ch.consumers[string(c.tag)] == c.primary()
	c.each(func(p *consumer) {
		if p != c && !p.ended && p.broker != nil {
			p.broker.Cancel(nil)
		}
		p.ended = true
	})
	if notify {
		delete(ch.consumers, string(c.tag))
	}
	if notify && ch.deleting {
		ch.deferredCancels = append(ch.deferredCancels, c)
		notify = false
	}
	ch.mu.Unlock()
	if notify {
		c.sendCancel()
	}
}

// sendCancel sends basic.cancel if the client supports it.
func (c *consumer) sendCancel() {
	if c.ch.capabilities.consumerCancelNotify {
		c.ch.reply(&wire.BasicCancel{ConsumerTag: c.tag, NoWait: true})
	}
}

// deferCancels defers cancel notifications until sendDeferredCancels.
func (ch *channel) deferCancels() {
	ch.mu.Lock()
	ch.deleting = true
	ch.mu.Unlock()
}

// sendDeferredCancels sends the deferred cancel notifications.
func (ch *channel) sendDeferredCancels() {
	ch.mu.Lock()
	orphans := ch.deferredCancels
	ch.deleting, ch.deferredCancels = false, nil
	ch.mu.Unlock()
	for _, c := range orphans {
		c.sendCancel()
	}
}
