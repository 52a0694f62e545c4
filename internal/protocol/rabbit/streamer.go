package rabbit

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// streamer serves a connection's stream consumers round-robin, within their credit and
// the outbox limit. It has its own goroutine, started with the first consumer, because reading
// a stream may block on the disk, and neither the shard loops nor the connection's reader may
// block.
type streamer struct {
	client *Client
	wake   chan struct{}
	done   chan struct{} // closed when the goroutine has ended; nil before it began
	// x.stopped tells the goroutine to exit; x.parked is set while the goroutine waits for the
	// writer.
	stopped, parked atomic.Bool
	// memory is reserved for the records that were read for all consumers. The goroutine owns it.
	memory budget.Reservation

	mu    sync.Mutex
	ready []*Subscription
}

func (x *streamer) init(s *Client) {
	x.client, x.wake, x.memory = s, make(chan struct{}, 1), s.memory.Answers.NewReservation()
}

// begin starts serving a consumer. Only the reader calls it.
func (x *streamer) begin(c *Subscription) {
	x.add(c)
	if x.done == nil {
		x.done = make(chan struct{})
		go x.run()
	}
}

// add schedules a consumer that may have work. Any goroutine may call it.
func (x *streamer) add(c *Subscription) {
	x.mu.Lock()
	if !c.stream.queued {
		c.stream.queued = true
		x.ready = append(x.ready, c)
	}
	x.mu.Unlock()
	signal(x.wake)
}

// next takes the consumer whose turn it is, nil if there is none.
func (x *streamer) next() *Subscription {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.ready) == 0 {
		return nil
	}
	c := x.ready[0]
	x.ready[0] = nil
	x.ready = x.ready[1:]
	if len(x.ready) == 0 {
		x.ready = nil
	}
	c.stream.queued = false
	return c
}

// resume wakes the streamer if it was waiting for the outbox to drain. The writer calls
// it.
func (x *streamer) resume() {
	if x.parked.Load() && x.parked.Swap(false) {
		signal(x.wake)
	}
}

// end returns when the goroutine has ended and all consumers have given up their
// readers.
func (x *streamer) end() {
	if x.done == nil {
		return
	}
	x.stopped.Store(true)
	signal(x.wake)
	<-x.done
	x.done = nil
}

func (x *streamer) run() {
	defer close(x.done)
	for {
		x.parked.Store(true)
		if !x.stopped.Load() && x.client.out.congested() {
			<-x.wake
			continue
		}
		x.parked.Store(false)
		c := x.next()
		switch {
		case c != nil:
			if c.serve() {
				x.add(c)
			}
		case x.stopped.Load():
			return
		default:
			<-x.wake
		}
	}
}

// serve delivers the next portion of records to a consumer, and reports whether the consumer
// should be scheduled again.
func (c *Subscription) serve() (more bool) {
	ch, s := c.ch, c.stream
	s.waiter.Cancel()
	ch.mu.Lock()
	over, credit := c.ended || ch.closed, c.streamCreditLocked()
	drain := c.streamDrainLocked()
	ch.mu.Unlock()
	switch {
	case over:
		c.dropStreamBuffer()
		s.reader.Close()
		return false
	case c.queue.Deleted():
		c.failStream(broker.ErrUnknownQueue)
		return false
	case credit <= 0:
		c.awaitStreamCredit()
		return false
	}
	s.starved = false
	switch ok, err := c.fillStream(); {
	case errors.Is(err, budget.ErrClosed): // the connection is ending, and will schedule the consumer for cleanup
		return false
	case errors.Is(err, broker.ErrCold):
		loaded := s.reader.Skip()
		loaded.Cold = err
		s.waiter.Wait([]shard.Interest{loaded}, math.MaxInt, streamWaitTimeout)
		return false
	case broker.IsReported(err), errors.Is(err, broker.ErrUnavailable): // damage that may be repaired, or an outage
		s.waiter.Wait(nil, 1, streamRereadDelay)
		return false
	case err != nil:
		c.failStream(err)
		return false
	case !ok:
		c.endStreamDrain(drain)
		s.waiter.Wait([]shard.Interest{s.reader.Interest()}, 1, streamWaitTimeout)
		return false
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if c.ended || ch.closed {
		return true // the next call of serve closes the stream reader
	}
	if c.guard.Check() != nil {
		return false // closing the channel schedules the consumer for cleanup
	}
	ch.out.append(c.appendStreamed)
	return true
}

// failStream cancels a consumer whose stream is deleted or unreadable. The cancel is posted
// to the reader, so that it follows the answer to the client's own deletion.
func (c *Subscription) failStream(err error) {
	s := c.ch.Client
	c.dropStreamBuffer()
	c.stream.reader.Close()
	if !errors.Is(err, broker.ErrUnknownQueue) {
		s.log().Error("a stream cannot be read", "stream", c.queue.Name(), "client", s.address, "error", err)
	}
	s.Post(func() { c.cancelled(err) })
}

// streamDrainLocked ends a drain whose credit is used. It returns the round of a drain that goes on, or 0.
func (c *Subscription) streamDrainLocked() (round int) {
	if !c.link.drains() || c.ch.closed {
		return 0
	}
	if c.link.state.Credit == 0 {
		c.endDrainLocked()
		return 0
	}
	return c.link.round
}

// endStreamDrain ends the drain of the given round, which has reached the end of the stream.
func (c *Subscription) endStreamDrain(round int) {
	if round == 0 {
		return
	}
	c.ch.mu.Lock()
	defer c.ch.mu.Unlock()
	if c.streamDrainLocked() == round {
		c.endDrainLocked()
	}
}
