package kafka

import (
	"bufio"
	"io"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// This file is the poller's part of a connection, and the hand-back to the connection's
// goroutine; see listen.Runner. The poller starts calls whose frames are complete. It
// hands back on a partial or large frame, a full pipeline or memory budget, back-pressure,
// a batch that needs decompression, schema validation or an earlier batch's result, and any error.

// lendable reports whether the socket may be handed to the poller.
func (c *conn) lendable() bool {
	return !c.session.login.bare && c.session.run.MayLend() && c.in.Buffered() == 0 && len(c.left) == 0
}

// goOn makes the connection's goroutine the reader, from where the poller has
// stopped.
func (c *conn) goOn() error {
	c.in, c.idle = c.session.server.reader(c), time.Time{}
	if c.fault != nil {
		return c.fault
	}
	return c.pause()
}

// appendSlow appends the batches that the poller has left. It runs even if the connection is ending,
// because their calls cannot be answered before.
func (c *conn) appendSlow() {
	for i, part := range c.session.slow {
		c.session.slow[i] = nil
		part.append(false)
	}
	c.session.slow = c.session.slow[:0]
}

// Read implements io.Reader for c.in. It returns the bytes that the poller left unconsumed
// before it reads from the socket.
func (c *conn) Read(b []byte) (int, error) {
	if len(c.left) == 0 {
		return c.nc.Read(b)
	}
	n := copy(b, c.left)
	c.left = c.left[n:]
	if len(c.left) == 0 {
		c.left = nil
	}
	return n, nil
}

// reader returns a pooled buffered reader for src.
func (s *Server) reader(src io.Reader) *bufio.Reader {
	if r, ok := s.readers.Get().(*bufio.Reader); ok {
		r.Reset(src)
		return r
	}
	return bufio.NewReaderSize(src, readBuffer)
}

// take starts calls from the bytes that the poller read and returns how many it
// consumed; see listen.Runner.
func (c *conn) take(b []byte, alone bool) (n int, more bool) {
	c.heard = true
	if !c.spoken && c.session.server.screen.Foreign(b) || alone && c.pipe.idle() && c.produces(b) {
		return 0, false
	}
	for more = true; more && n < len(b); {
		f := c.cut(b[n:])
		if f == nil {
			return n, false
		}
		n += wire.LengthSize + len(f.B)
		atOnce, err := c.begin(f)
		c.fault = err
		more = err == nil && len(c.session.slow) == 0 && (!atOnce || c.accepting())
	}
	return n, more
}

// produces reports whether b starts with a request that is handled atOnce.
func (c *conn) produces(b []byte) bool {
	key, _, ok := wire.Peek(b[min(len(b), wire.LengthSize):])
	row := c.session.server.table.lookup(key)
	return ok && row != nil && row.when == atOnce
}

// cut returns the first frame in b, or nil if the poller must not handle it.
func (c *conn) cut(b []byte) *wire.Frame {
	if len(b) < wire.LengthSize+wire.PeekSize {
		return nil
	}
	head, b := [wire.LengthSize]byte(b), b[wire.LengthSize:]
	if key, _, _ := wire.Peek(b); isLogin(key) || c.session.muted.Load() != 0 {
		return nil
	}
	n, err := wire.FrameLength(head, min(maxLent, c.session.server.table.maxFrameOf(b)))
	if err != nil || n > len(b) || !c.pipe.fits(n) || !c.session.incoming.Try(wire.FrameMemory(n)) {
		return nil // the connection's goroutine will parse it again
	}
	f := wire.NewFrame(n)
	copy(f.B, b)
	return f
}
