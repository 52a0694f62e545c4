package rabbit

// This file is the poller's part of a connection; see listen.Runner. The poller handles
// frames that never block: publishes, settlements and heartbeats. It leaves to the
// connection's goroutine all other frames, partial frames, large reads, back-pressure,
// messages that reserve memory, traced vhosts, and errors, since closing a channel blocks.

// lendable reports whether the socket may be handed to the poller.
func (c *conn) lendable() bool { return c.client.run.MayLend() && c.quiescent() }

// quiescent reports whether nothing is left that needs the connection's own goroutine or a
// buffer.
func (c *conn) quiescent() bool {
	s := c.client
	return c.start == c.end && s.assembling+s.uncommitted == 0 && len(s.parkedBatches) == 0 &&
		s.phase == Running && len(s.topicConsumers) == 0 && !s.server.Traced(s.tenant)
}

// handlePolled handles the bytes that the poller read and returns how many it consumed; see
// listen.Runner.
func (c *conn) handlePolled(b []byte, alone bool) (n int, more bool) {
	s := c.client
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
func (s *Client) handleNonBlocking(b []byte) (n int) {
	s.drained = false
	s.time = s.server.opts.Clock.Now().UnixMilli()
	for !s.deferred {
		size := s.protocol.FeedNonBlocking(b[n:])
		if size == 0 {
			break
		}
		n += size
	}
	s.endBurst()
	return n
}
