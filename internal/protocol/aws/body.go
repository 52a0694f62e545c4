package aws

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// buffer is the memory of a request or an answer.
type buffer struct {
	b        []byte
	reserved budget.Reservation
	// reading is the part of a response's reservation, in bytes, that covers the records being
	// read from the log.
	reading int
}

// buffers recycles buffers. It is safe for concurrent use.
type buffers struct {
	small sync.Pool // of *buffer
	large sync.Pool // of *[]byte, above keptBuffer
}

// get returns an empty buffer that reserves from an account.
func (m *buffers) get(a *budget.Account) *buffer {
	x, ok := m.small.Get().(*buffer)
	if !ok {
		x = new(buffer)
	}
	x.reserved = a.NewReservation()
	return x
}

// put returns a buffer to the pool.
func (m *buffers) put(x *buffer) {
	m.empty(x)
	m.small.Put(x)
}

// empty empties a buffer and releases its reservation.
func (m *buffers) empty(x *buffer) {
	x.reserved.Release()
	if cap(x.b) > keptBuffer {
		b := x.b[:0]
		m.large.Put(&b)
		x.b = nil
	}
	x.b, x.reading = x.b[:0], 0
}

// grow gives a buffer a capacity of at least size bytes, which the caller has reserved. It uses
// a recycled buffer if the reservation can grow to the recycled buffer's capacity.
func (m *buffers) grow(x *buffer, size int) {
	if size > keptBuffer {
		if b, ok := m.large.Get().(*[]byte); ok && cap(*b) >= size && x.reserved.Try(cap(*b)+x.reading) {
			x.b = append(*b, x.b...)
			return
		}
	}
	x.b = append(make([]byte, 0, size), x.b...)
}

// errNoMemory refuses a request that the memory budget has no room for.
func errNoMemory() error {
	return ErrUnavailable.Say("The server's memory budget is used up. Try again.")
}

// readBody reads the body of the request into the buffer x.in.
func (x *exchange) readBody() error {
	in := x.in
	if x.r.ContentLength > maxBody {
		return ErrTooLarge.Say("A request has at most %d bytes.", maxBody)
	}
	for {
		if len(in.b) == cap(in.b) {
			if err := x.growBody(); err != nil {
				return err
			}
		}
		n, err := listen.ReadRequest(x.memory, x.r.Body, in.b[len(in.b):cap(in.b)])
		in.b = in.b[:len(in.b)+n]
		switch {
		case len(in.b) > maxBody:
			return ErrTooLarge.Say("A request has at most %d bytes.", maxBody)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return ErrSerialization.Say("The body of the request did not arrive in time.")
		}
	}
}

// growBody enlarges the buffer for the request body. Memory for the whole body is reserved only
// after firstBody bytes have arrived, so a client cannot claim memory just by announcing a
// length. After that the request never waits for memory again.
func (x *exchange) growBody() error {
	size := max(4<<10, 2*cap(x.in.b))
	if len(x.in.b) >= firstBody && x.r.ContentLength >= int64(len(x.in.b)) {
		size = int(x.r.ContentLength) + 1 // one extra byte, so that the last read can report EOF
	}
	if cost := budget.Cost(size, bodyCopies); !x.in.reserved.Try(cost) {
		setReadDeadline(x.w, 0) // time spent waiting for memory must not count against the client
		setWriteDeadline(x.w, 0)
		if x.in.reserved.Await(cost) != nil {
			return errNoMemory()
		}
		setReadDeadline(x.w, transferTimeout(x.r.ContentLength))
	}
	x.s.buffers.grow(x.in, size)
	return nil
}

// Reserve makes room for n more bytes of the response. It returns false if the memory budget
// cannot spare them now; the caller can still write, but should end the response soon.
func (w *Writer) Reserve(n int) bool {
	out := w.out
	size := len(out.b) + n
	if size <= cap(out.b) {
		return true
	}
	for _, size := range [...]int{max(size, 2*cap(out.b)), size + size/8} {
		if out.reserved.Try(size + out.reading) {
			w.x.s.buffers.grow(out, size)
			return true
		}
	}
	return false
}

// ReserveRead reserves memory for reading and encoding records from a log, and returns how many
// bytes may be read, which is within the given minimum and maximum. If there is no memory for
// the minimum, it returns 0, or blocks if the parameter wait is true.
func (w *Writer) ReserveRead(least, most int, wait bool) (int, error) {
	out := w.out
	if size := len(out.b) + readCopies*least; !out.reserved.Try(size) {
		if !wait {
			return 0, nil
		}
		setWriteDeadline(w.x.w, 0) // no deadline while waiting; each write sets its own
		if out.reserved.Await(size) != nil {
			return 0, errNoMemory()
		}
	}
	room := (out.reserved.Offer(len(out.b)+readCopies*most) - len(out.b)) / readCopies
	out.reading = max(least, min(most, room))
	return out.reading, nil
}

// ReserveMessages reserves memory for a response with up to the given number of messages of the
// given size in bytes, and returns how many messages fit. It blocks until there is memory for
// at least one message.
func (c *Call) ReserveMessages(most, size int) (int, error) {
	room, err := c.exchange.writer().ReserveRead(size, most*size, true)
	return room / size, err
}

// HoldMessages accounts for a response with messages of the given size in bytes, which are
// already in memory. It does not block. Another goroutine may call it while the call's
// goroutine waits.
func (c *Call) HoldMessages(bytes int) {
	r := &c.exchange.out.reserved
	r.Resize(max(r.Size(), readCopies*bytes))
}

// makeRoomForMessages gives an empty response the capacity for the messages that it has reserved, so
// that it is not copied while it grows.
func (x *exchange) makeRoomForMessages() {
	if size := x.out.reserved.Size() / readCopies; size > keptBuffer && len(x.out.b) == 0 && !x.streaming {
		x.s.buffers.grow(x.out, size+size/4)
	}
}

// ReleaseMessages undoes ReserveMessages, before a long poll.
func (c *Call) ReleaseMessages() { c.exchange.s.buffers.empty(c.exchange.out) }

// send writes the response in x.out, after shrinking its memory reservation to the buffer's
// capacity.
func (x *exchange) send() error {
	x.out.reserved.Resize(cap(x.out.b))
	setWriteDeadline(x.w, transferTimeout(int64(len(x.out.b))))
	_, err := listen.WriteAnswer(x.memory, x.w, x.out.b)
	return err
}

// transferTimeout returns the time allowed for transferring n bytes.
func transferTimeout(n int64) time.Duration {
	return bodyTime + time.Duration(max(0, n)/bodyRate)*time.Second
}
