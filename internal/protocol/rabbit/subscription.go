package rabbit

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// consumeState is a connection's state for its consumers and their deliveries.
type consumeState struct {
	creditRequests creditRequests // has its own lock
	creditMemory   creditMemory   // has its own lock
	streamer       streamer       // has its own lock
	// topicConsumers are the consumers of topics; partitionsCheckedAt is when they were last
	// checked for new partitions, in ms.
	topicConsumers      []*Subscription
	partitionsCheckedAt int64
	turn                int // rotates Channel.Get over a topic's partitions
	// consumed is set by the first Channel.Subscribe. Any goroutine may read it.
	consumed atomic.Bool
	// writable is the function of WhenWritable, or nil. Any goroutine may use it.
	writable atomicptr.Pointer[func()]
}

// Subscription is a consumer of a channel. The channel's mu guards its mutable fields.
type Subscription struct {
	ch       *Channel
	tag      []byte
	queue    *queues.Queue
	noAck    bool
	prefetch int // 0: unlimited
	broker   *queues.Consumer
	topic    *topicConsumer // shared state, if it consumes a topic's partition
	stream   *stream        // set instead of c.broker if the consumer reads a log
	link     *link          // set if the client grants link credit; the parts share it

	unacked   int // delivered, or held, and not acknowledged
	credit    int // deliveries that the broker may still send
	want      int // target credit, if this consumes one partition for a topic consumer
	average   int // mean message size in bytes
	requested bool
	ended     bool
	draining  bool // c.broker is draining, and must get no credit

	// guard is nil for direct replies, which come from no queue. revoked is set by its first refusal.
	guard   *guard.Guard
	revoked atomic.Bool

	exclusive bool
	arguments field.Table
}

// Tag returns SubscriptionSpec.Tag, which the caller must not modify.
func (c *Subscription) Tag() []byte { return c.tag }

// window returns the maximum number of deliveries that may be in transit from the broker to the
// outbox.
func (c *Subscription) window() int {
	if c.average == 0 {
		return minWindow
	}
	return min(max(windowBytes/c.average, minWindow), maxWindow)
}

// wantLocked returns how much credit the consumer should have.
func (c *Subscription) wantLocked() int {
	return min(c.window(), c.freeLocked(c.unacked))
}

// freeLocked returns how many more deliveries link credit or the prefetch limits allow, given the
// consumer's unacked count.
func (c *Subscription) freeLocked(unacked int) int {
	if c.link != nil {
		return c.linkCreditLocked()
	}
	if c.ch.paused {
		return 0
	}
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
func (c *Subscription) requestCreditLocked() {
	c = c.primary()
	if c.requested || c.ended || c.topic == nil && c.credit > c.window()/2 && !c.link.drains() || c.topic != nil && !c.topic.started {
		return
	}
	c.requested = true
	c.ch.Client.creditRequests.add(c)
}

// grantCredit grants credit to the queued consumers, unless the outbox is congested.
func (s *Client) grantCredit() {
	if s.out.congested() {
		return // the writer calls grantCredit again later
	}
	s.streamer.resume()
	s.notifyWritable()
	for _, c := range s.creditRequests.take() {
		c.ch.mu.Lock()
		c.requested = false
		if c.stream != nil {
			c.ch.mu.Unlock()
			s.streamer.add(c)
			continue
		}
		if c.ch.requeuing { // endBurst calls grantCredit again
			c.requestCreditLocked()
			c.ch.mu.Unlock()
			continue
		}
		if c.link.drains() {
			c.drainLocked()
			c.ch.mu.Unlock()
			continue
		}
		if c.topic != nil && c.topic.planLocked() {
			c.replanLaterLocked()
		}
		granted := true
		c.each(func(p *Subscription) { granted = p.grantLocked() && granted })
		if c.ch.fullLocked() {
			c.requested = true
			c.ch.parked = append(c.ch.parked, c)
		} else if !granted {
			c.requestCreditLocked()
		}
		c.ch.mu.Unlock()
	}
}

// fullLocked reports whether the channel's prefetch limit is reached, or the channel is paused.
func (ch *Channel) fullLocked() bool { return ch.paused || ch.limit > 0 && ch.counted >= ch.limit }

// deliver takes deliveries from the broker, on a shard's loop.
func (c *Subscription) deliver(ds []queues.Delivery) {
	ch := c.ch
	ch.mu.Lock()
	c.credit -= len(ds)
	if ch.closed {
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
		x := takeDeliveryScratch()
		for i := range ds {
			readDelivery(&x.convert, &x.delivery, &ds[i], c.queue)
			b = c.appendLocked(b, &x.delivery, ds[i].Lease)
		}
		x.release()
		return b
	})
	ch.flushAcceptedLocked()
	c.deliveredLocked()
	c.requestCreditLocked() // deliveredLocked may have withdrawn credit
	ch.mu.Unlock()
}

// retractLocked withdraws the credit that exceeds a lowered limit, so that
// messages that cannot be delivered stay in the queue. It skips topic consumers, whose credit
// is redistributed over their partitions separately.
func (c *Subscription) retractLocked() {
	if c.topic != nil || c.broker == nil || c.ended || c.draining || c.credit <= 0 {
		return
	}
	if n := max(c.wantLocked(), 0) - c.credit; n < 0 {
		c.credit += n
		c.broker.Grant(int32(n))
	}
}

// deliveryScratch is the working memory for the delivery that is being sent. It is too large for each idle consumer.
type deliveryScratch struct {
	convert  message.Converter
	delivery message.Delivery
}

var deliveryScratches = sync.Pool{New: func() any { return new(deliveryScratch) }}

func takeDeliveryScratch() *deliveryScratch { return deliveryScratches.Get().(*deliveryScratch) }

func (x *deliveryScratch) release() {
	x.delivery = message.Delivery{} // it would keep the message's buffers alive
	deliveryScratches.Put(x)
}

// overheadGuess is the estimated size of a message without its body, in bytes.
const overheadGuess = 128

// readDelivery sets m to the message of a delivery from q.
func readDelivery(convert *message.Converter, m *message.Delivery, d *queues.Delivery, q *queues.Queue) {
	convert.Read(m, &d.Record, q.Name())
	m.Redelivered, m.Attempts, m.ShowsAttempts = d.Redelivered, d.Attempts, d.Attempts > 0 && q.Settings().DeliveryLimit >= 0
	if d.Annotations != nil {
		m.Annotations = d.Annotations
	}
}

// appendLocked appends a delivery to the output, or holds it back if the client may not get it yet.
func (c *Subscription) appendLocked(b []byte, d *message.Delivery, lease queues.LeaseID) []byte {
	ch := c.ch
	switch {
	case c.link != nil:
		return c.offerLocked(b, d, lease)
	case c.noAck && ch.paused:
		c.holdLocked(d, lease)
		return b
	case c.noAck:
		return c.sendLocked(b, d, ch.unacked.add(delivery{}))
	}
	full := c.fullLocked()
	c.countLocked(1)
	if w := c.topic; full || w != nil && w.holding > 0 || ch.fullLocked() || ch.limit > 0 && len(ch.held) > 0 {
		c.holdLocked(d, lease)
		ch.scheduleYieldLocked()
		return b
	}
	ch.counted++
	if ch.fullLocked() && len(ch.consumers) > 1 {
		ch.scheduleYieldLocked()
	}
	return c.sendLocked(b, d, ch.unacked.add(delivery{lease: lease, consumer: c, live: true}))
}

// sendLocked appends the frames of a delivery.
func (c *Subscription) sendLocked(b []byte, d *message.Delivery, tag uint64) []byte {
	ch := c.ch
	if c.noAck || c.link != nil && c.link.Presettled {
		ch.counts.Count(stats.DeliveredAuto)
	} else {
		ch.counts.Count(stats.DeliveredManual)
	}
	if d.Redelivered {
		ch.counts.Count(stats.Redelivered)
	}
	ch.traceDelivery(c.queue, d)
	return ch.encoder.AppendDelivery(b, c, d, tag)
}

// cancelled handles a cancellation by the broker: the queue was deleted or its leader
// changed.
func (c *Subscription) cancelled(reason error) {
	if errors.Is(reason, broker.ErrConsumerTimeout) {
		return // timedOut closes the channel instead
	}
	if c.revoked.Load() {
		return // and so does closeRevoked
	}
	ch := c.ch
	ch.mu.Lock()
	notify := !ch.closed && ch.consumers[string(c.tag)] == c.primary()
	c.each(func(p *Subscription) {
		if p != c && !p.ended && p.broker != nil {
			p.broker.Cancel(nil)
		}
		p.ended = true
	})
	if notify {
		delete(ch.consumers, string(c.tag))
	}
	ch.mu.Unlock()
	if notify {
		ch.encoder.Cancelled(c.primary(), reason)
	}
}
