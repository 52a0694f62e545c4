package rabbit

import (
	"errors"
	"runtime/debug"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// This file accounts for a connection's input in the memory budget. One reservation covers the
// memory that can be freed only by reading more: the read buffer, unfinished messages and open
// transactions. When a message is complete, its part of the reservation moves to its batch.
//
// A small message in one frame reserves nothing. The read buffer covers it, and the broker
// bounds the batches in flight.

// ErrChannelClosed drops a message whose channel was closed while it waited for memory.
var ErrChannelClosed = errors.New("the channel was closed")

// inputState accounts for the memory of the client's input. The reader owns it.
//
// Invariant: input.Size() = buffered + assembling + uncommitted.
type inputState struct {
	input budget.Reservation
	// Bytes that are reserved for the read buffer, unfinished messages and open transactions.
	buffered, assembling, uncommitted int
}

// reserveInput grows the reservation by n bytes. It may wait, so the poller must not call it.
func (s *Client) reserveInput(n int) error {
	if s.input.Try(s.input.Size() + n) {
		return nil
	}
	s.endBurst() // open batches hold memory, and only the reader submits them
	s.submitParked()
	if s.input.Await(s.input.Size()+n) != nil {
		return ErrClosed
	}
	return nil
}

// reserveBuffer reserves memory for a read buffer of size bytes. It does not wait for the
// budget while a message is being assembled: that message reserved twice its size and has not
// used the second half yet, which covers the buffer.
func (s *Client) reserveBuffer(size int) error {
	if size <= minReadBuffer {
		size = 0
	}
	if size > s.buffered && s.assembling == 0 {
		if err := s.reserveInput(size - s.buffered); err != nil {
			return err
		}
	}
	s.resizeBuffer(size)
	return nil
}

// resizeBuffer accounts for a read buffer that exists already.
func (s *Client) resizeBuffer(size int) {
	s.buffered = size
	s.settleInput()
}

func (s *Client) settleInput() { s.input.Resize(s.buffered + s.assembling + s.uncommitted) }

// mayGrowBuffer reserves a larger read buffer if memory is plentiful.
func (s *Client) mayGrowBuffer(size int) bool {
	if s.memory.Requests.Scarce() || !s.input.Try(s.input.Size()+size-s.buffered) {
		return false
	}
	s.buffered = size
	return true
}

// IsLarge reports whether a message reserves memory as soon as it is announced.
func IsLarge(body uint64, properties int) bool {
	return body > budget.Allowance || properties > maxKeptProperties
}

// reserveMessage reserves memory for the channel's message, unless that was done.
func (ch *Channel) reserveMessage(body, properties int) error {
	if ch.content.reserved > 0 {
		return nil
	}
	return ch.growReservation(budget.Cost(body, bodyCopies) + properties + overheadGuess)
}

// growReservation reserves n more bytes for the channel's message.
func (ch *Channel) growReservation(n int) error {
	limit := max(maxUnfinished*ch.server.opts.Budget.Limit(), maxTransactionBytes)
	if int64(ch.assembling+ch.uncommitted-ch.content.reserved) > limit {
		return refusal.New(refusal.PreconditionFailed, "the unfinished messages and transactions of this connection exceed %d bytes of memory; "+
			"commit more often, or publish fewer large messages at a time", limit)
	}
	if err := ch.reserveInput(n); err != nil {
		return err
	}
	if ch.closing {
		ch.settleInput()
		return ErrChannelClosed
	}
	ch.content.reserved += n
	ch.assembling += n
	return nil
}

// handOver moves the reservation of the channel's message to the batch that holds it now.
func (ch *Channel) handOver(b *batch) {
	if c := &ch.content; c.reserved > 0 {
		ch.input.Move(&b.memory, c.reserved)
		ch.assembling -= c.reserved
		c.reserved = 0
	}
}

// releaseMessage releases the memory still reserved for the channel's message, except for the
// given number of bytes, which pass to the open transaction.
func (ch *Channel) releaseMessage(kept int) {
	if c := &ch.content; c.reserved > 0 {
		ch.assembling -= c.reserved
		c.reserved = 0
		ch.txReserved += kept
		ch.uncommitted += kept
		ch.settleInput()
	}
}

// releaseTransaction releases the memory of the channel's transaction.
func (ch *Channel) releaseTransaction() {
	ch.uncommitted -= ch.txReserved
	ch.txReserved = 0
	ch.settleInput()
}

// growBody grows the buffer of the channel's message to at least the given number of bytes. The
// message's memory is already reserved.
func (ch *Channel) growBody(need int) {
	c := &ch.content
	size := c.size
	if c.body == nil && size <= maxKeptBatch {
		if b, ok := ch.server.bodies.Get().(*[]byte); ok && cap(*b) >= size && cap(*b) <= bodyCopies*size {
			c.body = *b
			return
		}
	} else if size > bodyGrowth*bodyGrowth*need {
		size = bodyGrowth * need
	} else if size > maxKeptBatch {
		if int64(size) > ch.server.opts.Budget.Limit() {
			debug.FreeOSMemory() // free the previous oversized message, which was still referenced when this one was admitted
		}
		c.buffer = make([]byte, recordPrefix+size+recordSuffix+propertyCopies*len(c.Properties))
		c.body = append(c.buffer[recordPrefix:recordPrefix], c.body...)
		return
	}
	c.body = append(make([]byte, 0, size), c.body...)
}

// recycleBody gives up the buffer of the channel's message.
func (ch *Channel) recycleBody() {
	if b := ch.content.body[:0]; cap(b) <= maxKeptBatch {
		ch.server.bodies.Put(&b)
	}
	ch.content.body, ch.content.buffer = nil, nil
}
