package amqp10

import (
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// session is a session of a connection (§2.5).
type session struct {
	conn    *connection
	channel uint16
	ending  bool // end was sent; only the answer is handled
	links   map[uint32]*link
	pairs   map[string]*pair // management links by name

	nextIncoming atomic.Uint32 // the id of the client's next transfer frame
	window                     // output state
	unsettled    unsettled
}

// begin starts a session.
func (c *connection) begin(f wire.Frame) error {
	var m wire.Begin
	switch err := m.Parse(f); {
	case err != nil:
		return err
	case f.Channel >= maxSessions:
		return refuse(framingError, "channel %d is above the channel-max of %d", f.Channel, maxSessions-1)
	case c.sessions[f.Channel] != nil || m.RemoteChannel.Set:
		return refuse(illegalState, "channel %d cannot begin a new session", f.Channel)
	}
	s := &session{
		conn: c, channel: f.Channel, links: map[uint32]*link{}, pairs: map[string]*pair{},
		window: window{frames: m.IncomingWindow, memory: c.Answers().NewReservation()},
	}
	s.nextIncoming.Store(m.NextOutgoingID)
	c.sessions[f.Channel] = s
	c.send(f.Channel, &wire.Begin{RemoteChannel: wire.Some(f.Channel), IncomingWindow: sessionWindow, OutgoingWindow: sessionWindow})
	return nil
}

// frame handles a frame of the session. An error closes the connection.
func (s *session) frame(f wire.Frame) error {
	if s.ending && f.Descriptor != wire.DescEnd {
		return nil
	}
	switch f.Descriptor {
	case wire.DescTransfer:
		return s.transfer(f)
	case wire.DescDisposition:
		return s.disposition(f)
	case wire.DescFlow:
		return s.flow(f)
	case wire.DescAttach:
		return s.attach(f)
	case wire.DescDetach:
		return s.detach(f)
	case wire.DescEnd:
		s.conn.AwaitPending()
		s.end(nil)
		delete(s.conn.sessions, s.channel)
		return nil
	default:
		return refuse(illegalState, "unexpected %s in a session", f.Descriptor)
	}
}

// end releases the session's links, and sends end. e may be nil.
func (s *session) end(e *wire.Error) {
	if s.ending || s.conn.Phase() != rabbit.Running {
		return
	}
	s.ending = true
	for _, l := range s.links {
		l.release()
		s.remove(l)
	}
	s.conn.send(s.channel, &wire.End{Error: e})
}

// fail ends the session because of an error.
func (s *session) fail(operation string, err error) {
	s.conn.Defer(func() { s.end(s.conn.report(operation, err)) })
}

// linkOf returns the link with a handle. If there is none, it ends the session and returns nil.
func (s *session) linkOf(operation string, handle uint32) *link {
	l := s.links[handle]
	if l == nil {
		s.fail(operation, refuse(unattachedHandle, "no link has the handle %d", handle))
	}
	return l
}

// transfer handles a message, or a part of one.
func (s *session) transfer(f wire.Frame) error {
	var m wire.Transfer
	if err := m.Parse(f); err != nil {
		return err
	}
	l := s.linkOf("transfer", m.Handle)
	if l == nil {
		return nil
	}
	if p, ok := l.endpoint.(*publisher); s.conn.Polled() && (!ok || m.More || p.size > 0) {
		return errWouldBlock
	}
	s.nextIncoming.Add(1)
	switch e := l.endpoint.(type) {
	case *publisher:
		return e.transfer(&m)
	case *requests:
		return e.transfer(&m)
	case nil: // detached, which the client did not know yet
		return nil
	}
	return refuse(illegalState, "a transfer on link '%s', on which the client receives", l.name)
}

// flow updates the client's window, and the credit of a link.
func (s *session) flow(f wire.Frame) error {
	var m wire.Flow
	if err := m.Parse(f); err != nil {
		return err
	}
	if m.Drain && s.conn.Polled() {
		return errWouldBlock
	}
	stalled := s.setWindow(m.NextIncomingID.Value, m.IncomingWindow, m.Echo && !m.Handle.Set)
	if m.Handle.Set {
		if l := s.linkOf("flow", m.Handle.Value); l != nil && l.endpoint != nil {
			l.endpoint.flow(m)
		}
	}
	if stalled {
		s.resumeStalled()
	}
	return nil
}

// appendFlow appends m with the session's state. The outbox is locked.
func (s *session) appendFlow(b []byte, m *wire.Flow) []byte {
	m.NextIncomingID, m.IncomingWindow = wire.Some(s.nextIncoming.Load()), sessionWindow
	m.NextOutgoingID, m.OutgoingWindow = s.nextOutgoing, sessionWindow
	return m.Append(b, s.channel)
}
