package amqp

import "github.com/polylog-mq/polylog/internal/protocol/amqp/wire"

// This file is the poller's part of a connection; see listen.Runner. The poller handles
// frames that never block: publishes, settlements and heartbeats. It leaves to the
// connection's goroutine all other methods, partial frames, large reads, back-pressure,
// messages that reserve memory, traced vhosts, and errors, since closing a channel blocks.

// lendable reports whether the socket may be handed to the poller.
func (c *conn) lendable() bool { return c.session.run.MayLend() && c.quiescent() }

// quiescent reports whether nothing is left that needs the connection's own goroutine or a
// buffer.
func (c *conn) quiescent() bool {
	s := c.session
	return c.start == c.end && s.assembling+s.uncommitted == 0 && s.phase == running && len(s.topicConsumers) == 0 && !s.server.Traced(s.tenant)
}

// handlePolled handles the bytes that the poller read and returns how many it consumed; see
// listen.Runner.
func (c *conn) handlePolled(b []byte, alone bool) (n int, more bool) {
	s := c.session
	c.received += int64(len(b))
	c.reads++
	c.extendDeadline()
	if len(b) <= maxPolledRead && !(alone && s.idle()) && s.unblocked() && !s.server.Traced(s.tenant) {
		n = s.handleNonBlocking(b)
	}
	more = n == len(b) && !s.deferred && s.behind == nil && !s.overLimit() && c.accepting()
	c.silent = c.silent && more // the work left to the connection's goroutine may be slow; do not time out
	return n, more
}

// handleNonBlocking handles the leading non-blocking frames of b as one burst and returns their
// length.
func (s *session) handleNonBlocking(b []byte) (n int) {
	s.drained = false
	s.time = s.server.opts.Clock.Now().UnixMilli()
	for !s.deferred {
		f, size, ok, err := wire.ParseFrame(b[n:], s.frameMax)
		if err != nil || !ok || !s.nonBlocking(f) {
			break // the connection's goroutine will parse it again
		}
		n += size
		_ = s.frame(f) // errors are posted to the reader
	}
	s.endBurst()
	return n
}

// nonBlocking reports whether a frame can be handled without blocking.
func (s *session) nonBlocking(f wire.Frame) bool {
	if f.Channel == 0 {
		return f.Type == wire.FrameHeartbeat
	}
	ch := s.latest
	if ch == nil || ch.number != f.Channel {
		ch = s.channels[f.Channel]
	}
	switch {
	case ch == nil, ch.closing:
		return false
	case f.Type == wire.FrameHeader:
		return ch.tx == nil && s.header.Parse(f.Payload) == nil && !isLarge(s.header.Size, len(s.header.Properties))
	case f.Type != wire.FrameMethod:
		return f.Type == wire.FrameBody && ch.tx == nil && uint64(len(f.Payload)) == ch.content.size
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDBasicPublish, wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject:
		return true
	}
	return false
}
