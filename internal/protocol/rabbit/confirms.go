package rabbit

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// confirms tracks a channel's unconfirmed publishes, numbered from 1 in confirm mode.
// Consecutive publishes that share an outcome form a span. Confirms are sent in order,
// one Confirm for adjacent spans with the same outcome, so a cumulative ack never
// covers a refusal. Only returned messages are acked out of order (ackReturned).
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
	counts        *stats.Set
	encoder       interface{ AppendConfirm([]byte, Confirm) []byte }
}

type span struct {
	last    uint64 // number of its last publish
	outcome Outcome
	reason  error
}

// Outcome is the result of a publish. An unknown outcome is not reported: it fails the channel.
type Outcome uint8

// The outcomes.
const (
	pending       Outcome = iota
	Stored                // synced in all its queues; for a Returner, also if it has none
	Refused               // by a queue, a schema or Channel.Skip
	Unroutable            // it has no queue
	returnedAcked         // returned, and already acked
)

// Confirm is the outcome of the publishes with the numbers First to Last, which count from 1.
type Confirm struct {
	First, Last uint64
	Outcome     Outcome
	Reason      error // of a refusal; nil for a Returner
}

// EnableConfirms has the outcome of every further publish reported.
func (ch *Channel) EnableConfirms() error {
	if ch.tx != nil {
		return refusal.New(refusal.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.flushBatches() // earlier publishes get no sequence numbers
	ch.confirms.enable()
	return nil
}

// Skip reports an outcome, in its turn, for a message that is not submitted to the broker. Refused
// needs a reason.
func (ch *Channel) Skip(f Outcome, reason error) {
	if !ch.confirms.active() {
		return
	}
	ch.endRun()
	span := [...]uint64{ch.confirms.add(1)}
	if ch.confirms.settle(span[:], f, reason) {
		ch.out.confirm(ch)
	}
}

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
// the return, because some clients match a return with the next confirm. Like add, it
// must be called in publish order.
func (c *confirms) ackReturned(b []byte) []byte {
	number := c.add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.spans[c.head+int(number-c.first)]
	s.outcome = returnedAcked
	c.counts[stats.Confirmed].Add(1)
	return c.encoder.AppendConfirm(b, Confirm{First: s.last, Last: s.last, Outcome: Stored})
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
			c.counts.Count(stats.Confirmed)
		}
		c.spans[i].outcome = returnedAcked
	}
	return numbers, !c.ended
}

// settle records the spans' outcome and reports whether the outbox must be notified.
func (c *confirms) settle(numbers []uint64, f Outcome, reason error) (notify bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, number := range numbers {
		s := &c.spans[c.head+int(number-c.first)]
		s.outcome, s.reason = f, reason
	}
	if c.queued || c.head == len(c.spans) || c.spans[c.head].outcome == pending {
		return false
	}
	c.queued = true
	return true
}

// appendTo appends the confirms that are ready. The outbox's lock is held.
func (c *confirms) appendTo(b []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queued = false
	if c.ended {
		return b
	}
	return c.appendLocked(b)
}

// ReportLateConfirms passes the protocol the outcomes that have become known after the channel was released. They
// reach no client. It must follow AwaitPending.
func (ch *Channel) ReportLateConfirms() {
	c := &ch.confirms
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch.closing {
		c.appendLocked(nil)
	}
}

func (c *confirms) appendLocked(b []byte) []byte {
	for c.head < len(c.spans) && c.spans[c.head].outcome != pending {
		f, reason, first := c.spans[c.head].outcome, c.spans[c.head].reason, c.lastConfirmed+1
		var last, n uint64
		for c.head < len(c.spans) && (c.spans[c.head].outcome == f || c.spans[c.head].outcome == returnedAcked) {
			s := c.spans[c.head]
			if s.outcome == f {
				last, n = s.last, n+s.last-c.lastConfirmed
			}
			c.lastConfirmed = s.last
			c.head++
			c.first++
			if reason != nil { // the next span has its own
				break
			}
		}
		if f == Stored {
			c.counts[stats.Confirmed].Add(int64(n))
		}
		if f != returnedAcked {
			b = c.encoder.AppendConfirm(b, Confirm{First: first, Last: last, Outcome: f, Reason: reason})
		}
	}
	return b
}

// end appends the channel's last confirms. No confirm may be sent after the channel has closed,
// because the client may reuse the channel number.
func (c *confirms) end(b []byte) []byte {
	b = c.appendTo(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	return b
}
