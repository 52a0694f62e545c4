package rabbit

import (
	"errors"
	"os"
	"sync/atomic"
	"time"
)

// While the poller has its socket, a connection is parked: it has neither a goroutine nor a read buffer, which would be
// a third of a subscriber's memory. Each event that needs the connection's own goroutine calls wake, which starts one.

// parking is a connection's state for that.
type parking struct {
	state atomic.Int32
	// silenceTimer wakes a parked connection at its read deadline; nil until it is needed.
	silenceTimer *time.Timer
}

// The values of parking.state.
const (
	served int32 = iota // a goroutine serves the connection, and may park it
	woken               // a goroutine serves it, and must look at it again before it parks it
	parked              // the goroutine that ends this state must serve the connection
)

// errParked ends a connection's goroutine, which must not touch the connection any more.
var errParked = errors.New("the connection is parked")

// wake ends the current or next wait of the connection's own goroutine. Any goroutine may call it.
func (c *conn) wake() {
	signal(c.wakeReader)
	if c.state.Swap(woken) == parked {
		go func() {
			c.unpark()
			c.serveFrom(Running)
		}()
	}
}

// park hands the socket to the poller. It returns errParked, nil if this goroutine must go on reading, or the error
// that ends the connection.
func (c *conn) park() error {
	c.state.Store(served)
	select {
	case <-c.aborted:
		return errAborted
	default:
	}
	if c.client.runPosted() {
		return nil
	}
	if !c.deadline.IsZero() {
		// When the timer fires, the connection has timed out only if handlePolled has not extended the deadline.
		switch left := time.Until(c.deadline); {
		case left <= 0:
			return os.ErrDeadlineExceeded
		case c.silenceTimer == nil:
			c.silenceTimer = time.AfterFunc(left, c.wake)
		default:
			c.silenceTimer.Reset(left)
		}
	}
	c.releaseIdleMemory()
	c.silent, c.client.deferred = true, false
	if c.client.run.Park() && c.state.CompareAndSwap(served, parked) {
		return errParked
	}
	c.unpark()
	return nil
}

func (c *conn) releaseIdleMemory() {
	c.dropBuffer()
	c.client.resizeBuffer(0)
	c.client.scratch = nil
	if c.writing.TryLock() { // do not wait: the writer may be stuck until the client's input is read
		c.spare = c.client.out.recycle(nil, true)
		c.writing.Unlock()
	}
}

// unpark takes the socket back from the poller.
func (c *conn) unpark() {
	if c.silenceTimer != nil {
		c.silenceTimer.Stop()
	}
	if left := c.client.run.Reclaim(); len(left) > 0 {
		c.buf = newReadBuffer(max(minReadBuffer, len(left)))
		c.end = copy(c.buf, left)
		c.client.resizeBuffer(len(c.buf))
	}
	c.client.runPosted() // report errors before handling later frames
}
