package amqp

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// confirms tracks a channel's unconfirmed publishes, numbered from 1 in confirm mode.
// Consecutive publishes that share an outcome form a span. Confirms are sent in order,
// one cumulative ack or nack for adjacent spans with the same outcome, so an ack never
// covers a nack. Only returned messages are acked out of order (ackReturned).
type confirms struct {
	mu    sync.Mutex
	next  uint64 // number of the next publish; 0: not in confirm mode
	first uint64 // span number of spans[0]
	spans []span // oldest first
	head  int    // spans[:head] are already confirmed
	// queued is set while the channel is queued in the outbox.
	queued        bool
	lastConfirmed uint64 // number of the last publish confirmed in order
	ended         bool   // the channel is closed; send nothing more
	counts        *counterSet
	ack           wire.BasicAck
	nack          wire.BasicNack
}

type span struct {
	last    uint64 // number of its last publish
	outcome outcome
}

type outcome uint8

const (
	pending outcome = iota
	committed
	refused
	returnedAcked // returned, and already acked
)

// enable begins confirm mode.
func (c *confirms) enable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == 0 {
		c.next = 1
	}
}

// active reports whether the channel is in confirm mode. Only the reader
// changes that.
func (c *confirms) active() bool { return c.next != 0 }

// add numbers n publishes that share an outcome, and returns the number of their span.
// It must be called in the order of the publishes.
func (c *confirms) add(n int) (spanNumber uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next += uint64(n)
	if c.head > len(c.spans)/2 {
		c.spans = append(c.spans[:0], c.spans[c.head:]...)
		c.head = 0
	}
	c.spans = append(c.spans, span{last: c.next - 1})
	return c.first + uint64(len(c.spans)-c.head) - 1
}

// ackReturned numbers a returned publish and appends its ack. The ack must directly follow
// basic.return, because some clients match a return with the next confirm. Like add, it
// must be called in publish order.
func (c *confirms) ackReturned(b []byte, channel uint16) []byte {
	number := c.add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.spans[c.head+int(number-c.first)]
	s.outcome = returnedAcked
	c.counts[confirmed].Add(1)
	c.ack = wire.BasicAck{DeliveryTag: s.last}
	return c.ack.Append(b, channel)
}

// settleReturned marks the publishes of some spans as returned, and returns their numbers, which the caller must
// ack as ackReturned does. open is false if the channel has closed.
func (c *confirms) settleReturned(spans []uint64) (numbers []uint64, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, number := range spans {
		i, previous := c.head+int(number-c.first), c.lastConfirmed
		if i > c.head {
			previous = c.spans[i-1].last
		}
		for n := previous + 1; n <= c.spans[i].last; n++ {
			numbers = append(numbers, n)
			c.counts.count(confirmed)
		}
		c.spans[i].outcome = returnedAcked
	}
	return numbers, !c.ended
}

// settle records the spans' outcome and reports whether the outbox must be notified.
func (c *confirms) settle(numbers []uint64, f outcome) (notify bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, number := range numbers {
		c.spans[c.head+int(number-c.first)].outcome = f
	}
	if c.queued || c.head == len(c.spans) || c.spans[c.head].outcome == pending {
		return false
	}
	c.queued = true
	return true
}

// appendTo appends the confirms that are ready. The outbox's lock is held.
func (c *confirms) appendTo(b []byte, channel uint16) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queued = false
	for !c.ended && c.head < len(c.spans) && c.spans[c.head].outcome != pending {
		f, first := c.spans[c.head].outcome, c.lastConfirmed+1
		var last, n uint64
		for c.head < len(c.spans) && (c.spans[c.head].outcome == f || c.spans[c.head].outcome == returnedAcked) {
			s := c.spans[c.head]
			if s.outcome == f {
				last, n = s.last, n+s.last-c.lastConfirmed
			}
			c.lastConfirmed = s.last
			c.head++
			c.first++
		}
		switch f {
		case committed:
			c.counts[confirmed].Add(int64(n))
			c.ack = wire.BasicAck{DeliveryTag: last, Multiple: last != first}
			b = c.ack.Append(b, channel)
		case refused:
			c.nack = wire.BasicNack{DeliveryTag: last, Multiple: true, Requeue: true} // the flags are RabbitMQ's
			b = c.nack.Append(b, channel)
		case pending, returnedAcked: // nothing to send
		}
	}
	return b
}

// end appends the channel's last confirms. No confirm may be sent after the channel has closed,
// because the client may reuse the channel number.
func (c *confirms) end(b []byte, channel uint16) []byte {
	b = c.appendTo(b, channel)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	return b
}
