package rabbit

import (
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// This file is the consumers' use of the memory budget. The broker pushes deliveries into the
// outbox on a shard's loop, which cannot wait, so memory is reserved before credit is granted.
// The size of a message is estimated from its queue; the outbox accounts for the actual bytes.
// Large messages of a queue that this node leads are reserved by the broker instead, one by one.

// creditMemory is the memory reserved for deliveries that a connection's consumers have credit
// for. The memory is released when the deliveries arrive, or when the writer finds the
// connection idle. It is safe for concurrent use.
type creditMemory struct {
	mu       sync.Mutex
	reserved budget.Reservation
	promised int  // the part of the reservation, in bytes, that backs granted credit
	waiting  bool // a goroutine waits for the budget
	admitted bool // the wait for the budget succeeded: the next consumer gets credit
}

// take reserves memory for up to n messages of size bytes each, and returns the number of
// messages that it reserved memory for.
func (m *creditMemory) take(n, size int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n = min(n, (m.reserved.Offer(m.promised+n*size)-m.promised)/size)
	if m.admitted || n == 0 && m.reserved.Try(m.promised+size) {
		n, m.admitted = max(n, 1), false
	}
	m.promised += n * size
	m.reserved.Resize(m.promised)
	return n
}

func (m *creditMemory) release() {
	m.mu.Lock()
	m.promised = 0
	m.reserved.Release()
	m.mu.Unlock()
}

// awaitCredit grants credit again once there is memory for a message of size bytes.
func (s *Client) awaitCredit(size int) {
	m := &s.creditMemory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting {
		return
	}
	m.waiting = true
	go func() {
		r := s.memory.Answers.NewReservation()
		if r.Await(size) != nil {
			return
		}
		m.mu.Lock()
		r.Move(&m.reserved, size)
		m.waiting, m.admitted = false, true
		m.mu.Unlock()
		s.out.wakeWriter() // the writer grants credit
	}()
}

// MessageSize returns the mean bytes of a queue's messages, 0 if none is ready.
func MessageSize(q *queues.Queue) int {
	s := q.Stats()
	if s.Ready <= 0 {
		return 0
	}
	return int(max(s.Bytes, 0)/(s.Ready+max(s.Unacked+s.Scheduled, 0))) + overheadGuess
}

// affordableLocked returns how many of n more deliveries fit the memory budget, and the message
// size that it assumed. An empty queue reserves nothing unless memory is scarce.
func (c *Subscription) affordableLocked(n int) (affordable, size int) {
	s := c.ch.Client
	if n <= 0 {
		return n, 0
	}
	size = MessageSize(c.queue)
	if size == 0 && s.memory.Answers.Scarce() {
		size = c.average
	}
	if n*size <= smallOutput || size > budget.Allowance/2 && c.queue.ReservesDeliveries() {
		return n, size
	}
	n = s.creditMemory.take(n, size)
	if n > 0 {
		s.out.startWriter() // the writer releases the reservation if no delivery comes
	}
	return n, size
}

// grantLocked adjusts the consumer's credit towards its target. It returns false if a lack of
// memory leaves the consumer without credit; the consumer must then request credit again.
func (c *Subscription) grantLocked() bool {
	want := c.creditDeltaLocked()
	n, size := c.affordableLocked(want)
	if n != 0 {
		c.credit += n
		c.broker.Grant(int32(n))
	}
	if want > 0 && c.credit <= 0 {
		c.ch.awaitCredit(size)
		return false
	}
	return true
}

// deliveredLocked accounts for deliveries that the outbox has taken. While memory is scarce,
// a client that is behind loses the rest of its credit.
func (c *Subscription) deliveredLocked() {
	s := c.ch.Client
	s.creditMemory.release()
	if c.credit > 0 && c.broker != nil && !c.draining && s.memory.Answers.Scarce() && s.out.congested() {
		c.broker.Grant(int32(-c.credit))
		c.credit = 0
	}
}

// awaitOutput waits until there is memory for n more bytes of output that the client has asked
// for. The caller releases the reservation once the bytes are in the outbox.
func (s *Client) awaitOutput(n int) (r budget.Reservation, err error) {
	r = s.memory.Answers.NewReservation()
	if s.run.Polled || r.Try(n) {
		return r, nil
	}
	s.endBurst()
	if r.Await(n) != nil {
		return r, ErrClosed
	}
	return r, nil
}

// fillStream calls Reader.Fill within the memory budget, and may wait for memory. It reserves
// twice the size of the records, because they are held both in the stream reader and in the
// outbox.
func (c *Subscription) fillStream() (bool, error) {
	s, memory := c.stream, &c.ch.streamer.memory
	if s.reader.Buffered() > 0 {
		return true, nil
	}
	if err := s.findStart(); err != nil {
		return false, err
	}
	c.dropStreamBuffer()
	others := memory.Size()
	defer func() {
		s.reserved = 2 * s.reader.Buffered()
		memory.Resize(others + s.reserved)
	}()
	for least := minStreamRead; ; {
		if err := memory.Await(others + 2*least); err != nil {
			return false, err
		}
		ok, oversize, err := s.reader.FillWithin((memory.Offer(others+2*maxStreamRead) - others) / 2)
		if oversize == 0 {
			return ok, err
		}
		least = oversize
	}
}

// dropStreamBuffer releases the records that were read for a stream consumer.
func (c *Subscription) dropStreamBuffer() {
	s, memory := c.stream, &c.ch.streamer.memory
	s.reader.DropBuffer()
	memory.Resize(memory.Size() - s.reserved)
	s.reserved = 0
}

// awaitStreamCredit makes a stream consumer wait for credit or for the stream's
// deletion; either event schedules the consumer again. Records that were read ahead are dropped
// after a short wait, to free their memory.
func (c *Subscription) awaitStreamCredit() {
	s, timeout := c.stream, idleTime
	if s.starved || s.reader.Buffered() == 0 || c.ch.memory.Answers.Scarce() {
		c.dropStreamBuffer()
		timeout = streamWaitTimeout
	}
	s.starved = true
	s.waiter.Wait([]shard.Interest{s.reader.Skip()}, math.MaxInt, timeout)
}
