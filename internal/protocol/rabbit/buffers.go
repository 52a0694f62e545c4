package rabbit

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// smallBuffers holds the read buffers that parked and closed connections have given up.
var smallBuffers = sync.Pool{New: func() any { return new([minReadBuffer]byte) }}

func newReadBuffer(size int) []byte {
	if size == minReadBuffer {
		return smallBuffers.Get().(*[minReadBuffer]byte)[:]
	}
	return make([]byte, size)
}

// dropBuffer gives up the read buffer and its contents.
func (c *conn) dropBuffer() {
	if len(c.buf) == minReadBuffer {
		clear(c.buf) // another client's connection gets it next
		smallBuffers.Put((*[minReadBuffer]byte)(c.buf))
	}
	c.buf, c.start, c.end = nil, 0, 0
}

// prepareBuffer compacts the read buffer and sets its size. need is the length of the next
// frame, 0 if that is unknown. It may wait for the memory budget.
func (c *conn) prepareBuffer(need int) error {
	size, have := c.bufferSize(need), c.end-c.start
	allocated := size
	if size == need && need > max(maxReadBuffer, len(c.buf)) {
		// A large frame gets memory as it arrives. It reserves all at once, or frames would wait for each other.
		allocated = len(c.buf)
		if have == allocated {
			allocated = min(need, bodyGrowth*have)
		}
	}
	if allocated == len(c.buf) {
		copy(c.buf, c.buf[c.start:c.end])
		c.start, c.end = 0, have
		return nil
	}
	if err := c.client.reserveBuffer(size); err != nil {
		return err
	}
	if size > len(c.buf) && !c.silent && c.client.phase == Running {
		c.extendDeadline() // time spent waiting for memory must not count against the client
	}
	b := newReadBuffer(allocated)
	copy(b, c.buf[c.start:c.end])
	c.buf, c.start, c.end = b, 0, have
	return nil
}

// bufferSize returns the size for the read buffer. It grows for a large frame or after a full
// read, and shrinks on a quiet connection or when memory is scarce.
func (c *conn) bufferSize(need int) int {
	have, size := c.end-c.start, len(c.buf)
	switch {
	case size == 0:
		size = minReadBuffer
	case need > size:
		size = need
	case c.hasSpareBuffer(need) && (c.silent || c.client.memory.Requests.Scarce()):
		size, c.idle = max(need, have+1, minReadBuffer), 0
	case c.end == size && size < maxReadBuffer && c.client.mayGrowBuffer(4*size):
		size, c.idle = 4*size, 0 // the last read filled it
	case c.end < size/8:
		c.idle++
		if c.idle > 64 && size > minReadBuffer && have == 0 {
			size, c.idle = minReadBuffer, 0
		}
	default:
		c.idle = 0
	}
	return size
}

// hasSpareBuffer reports whether the read buffer uses the memory budget although the next
// frame does not need all of it.
func (c *conn) hasSpareBuffer(need int) bool {
	return len(c.buf) > max(budget.Allowance/2, need, c.end-c.start+1)
}

// releaseOutput releases memory that was reserved for consumer credit but not used by a
// delivery. On an idle connection it also releases the outbox's large buffers. The writer calls
// it periodically.
func (c *conn) releaseOutput(idle bool) {
	c.client.creditMemory.release()
	if idle {
		c.writing.Lock()
		c.spare = c.client.out.recycle(c.spare, true)
		c.writing.Unlock()
	}
}

// holdsLittleOutput reports whether releaseOutput would find nothing to release.
func (s *Client) holdsLittleOutput() bool {
	s.creditMemory.mu.Lock()
	credited := s.creditMemory.reserved.Size() > 0
	s.creditMemory.mu.Unlock()
	s.out.mu.Lock()
	defer s.out.mu.Unlock()
	return !credited && s.out.memory.Size() <= smallOutput
}
