package amqp

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// phase is the state of a connection's handshake or shutdown.
type phase uint8

const (
	greeting phase = iota // the protocol header is awaited
	starting              // awaiting connection.start-ok
	tuning                // awaiting connection.tune-ok
	opening               // awaiting connection.open
	running
	closing // connection.close was sent; waiting for close-ok
)

// String names the phase as RabbitMQ does.
func (p phase) String() string {
	return [...]string{"pre_init", "starting", "tuning", "opening", "running", "closing"}[p]
}

// session is the state of a connection. The reader owns it, unless a comment says otherwise.
type session struct {
	*rabbit.Client
	server *Server
	phase  phase

	negotiated               // limits that both sides have agreed on
	properties   field.Table // client properties from connection.start-ok
	capabilities clientCapabilities

	channels    map[uint16]*channel
	latest      *channel // channel of the last frame, or nil
	framingLost bool     // discard all input

	// Reused for decoding.
	publish wire.BasicPublish
	header  wire.ContentHeader
	ack     wire.BasicAck
	// convert is used with the outbox locked.
	convert message.Converter
}

func (s *Server) newSession(c *rabbit.Client) rabbit.Protocol {
	return &session{Client: c, server: s, channels: make(map[uint16]*channel), negotiated: negotiated{frameMax: handshakeFrame}}
}

// Traits implements rabbit.Protocol.
func (*session) Traits() rabbit.Traits {
	return rabbit.Traits{Name: protocolName, Label: "amqp091", Title: "AMQP 0-9-1", LimitsChannels: true}
}

// Describe implements rabbit.Protocol.
func (s *session) Describe(info *rabbit.ConnectionInfo) {
	info.Properties, info.FrameMax, info.ChannelMax, info.Heartbeat = s.properties, s.frameMax, s.channelMax, s.heartbeat
}

// Blocked implements rabbit.Protocol.
func (s *session) Blocked(reason string) {
	switch {
	case !s.capabilities.connectionBlocked:
	case reason == "":
		s.method(0, &wire.ConnectionUnblocked{})
	default:
		s.method(0, &wire.ConnectionBlocked{Reason: []byte(reason)})
	}
}

// method sends a method. Any goroutine may call it.
func (s *session) method(channel uint16, m wire.Method) {
	s.Send(func(b []byte) []byte { return wire.AppendMethod(b, channel, m) })
}

// Feed implements rabbit.Protocol.
func (s *session) Feed(b []byte) (n, need int, err error) {
	if s.phase == greeting {
		if speak := s.server.opts.AMQP10; speak != nil && mismatch.IsAMQP10(b) {
			p := speak(s.Client)
			s.Speak(p)
			return p.Feed(b)
		}
		n, err = s.greet(b)
		if err != nil || s.phase == greeting {
			return n, 0, err
		}
	}
	for !s.framingLost {
		f, size, ok, err := wire.ParseFrame(b[n:], s.frameMax)
		if err != nil {
			s.framingLost = true // the next frame boundary is unknown
			return len(b), 0, s.fail(nil, 0, refusal.New(refusal.FrameError, "%v", err), true)
		}
		if !ok {
			return n, size, nil
		}
		n += size
		if err := s.frame(f); err != nil {
			return n, 0, err
		}
	}
	return len(b), 0, nil
}

// frame handles one frame. An error ends the connection.
func (s *session) frame(f wire.Frame) error {
	switch {
	case f.Type == wire.FrameHeartbeat && f.Channel == 0:
		return nil
	case s.phase == closing:
		return s.whileClosing(f)
	case f.Type == wire.FrameHeartbeat:
		return s.fail(nil, 0, refusal.New(refusal.UnexpectedFrame, "a heartbeat on channel %d", f.Channel), true)
	case f.Type < wire.FrameMethod || f.Type > wire.FrameBody:
		return s.fail(nil, 0, refusal.New(refusal.FrameError, "unknown frame type %d", f.Type), true)
	case s.phase != running && f.Channel != 0:
		return s.fail(nil, 0, refusal.New(refusal.ChannelError, "frame for channel %d before the connection is open", f.Channel), true)
	case f.Channel != 0:
		return s.channelFrame(f)
	case f.Type != wire.FrameMethod:
		return s.fail(nil, 0, refusal.New(refusal.UnexpectedFrame, "content on channel 0"), true)
	}
	id, args, ok := wire.SplitMethod(f.Payload)
	if !ok {
		return s.fail(nil, 0, refusal.New(refusal.FrameError, "a method of %d bytes", len(f.Payload)), true)
	}
	row := s.server.table.lookup(id)
	switch {
	case row == nil:
		return s.fail(nil, id, refusal.New(refusal.FrameError, "%s is not for servers", id), true)
	case row.connection == nil, row.during != s.phase && row.during != anyPhase:
		return s.fail(nil, id, refusal.New(refusal.ChannelError, "unexpected method in connection state %s", s.phase), true)
	}
	if err := row.connection(s, args); err != nil {
		return s.fail(nil, id, err, false)
	}
	return nil
}

// channelFrame handles a frame of a channel.
func (s *session) channelFrame(f wire.Frame) error {
	ch := s.latest // usually the same channel as the last frame
	if ch == nil || ch.number != f.Channel {
		ch = s.channels[f.Channel]
		if ch == nil {
			return s.openChannel(f)
		}
		s.latest = ch
	}
	if ch.Released() {
		return ch.whileClosing(f)
	}
	var err error
	var id wire.ID
	switch f.Type {
	case wire.FrameMethod:
		id, err = ch.method(f.Payload)
	case wire.FrameHeader:
		id, err = ch.content.of(), ch.contentHeader(f.Payload)
	case wire.FrameBody:
		id, err = ch.content.of(), ch.contentBody(f.Payload)
	}
	if err != nil && !errors.Is(err, rabbit.ErrChannelClosed) {
		return s.fail(ch, id, err, false)
	}
	return nil
}

// openChannel handles the first frame of a channel.
func (s *session) openChannel(f wire.Frame) error {
	id, args, ok := wire.SplitMethod(f.Payload)
	switch {
	case f.Type != wire.FrameMethod || !ok || id != wire.IDChannelOpen:
		return s.fail(nil, id, refusal.New(refusal.ChannelError, "expected 'channel.open'"), true)
	case len(s.channels) >= int(s.channelMax):
		return s.fail(nil, id, refusal.New(refusal.NotAllowed,
			"number of channels opened (%d) has reached the negotiated channel_max (%d)", len(s.channels), s.channelMax), true)
	}
	var m wire.ChannelOpen
	if err := wire.Parse(&m, args); err != nil {
		return s.fail(nil, id, err, true)
	}
	ch := &channel{session: s, number: f.Channel}
	var err error
	if ch.Channel, err = s.OpenChannel(f.Channel, ch); err != nil {
		return s.fail(nil, id, err, true)
	}
	s.channels[f.Channel] = ch
	ch.reply(&wire.ChannelOpenOk{})
	return nil
}

// removeChannel drops a channel, whose number is free from now on.
func (s *session) removeChannel(ch *channel) {
	delete(s.channels, ch.number)
	s.latest = nil
	ch.Close()
}

// fail reports a method's error to the client by closing the channel ch, which is nil for
// channel 0. It closes the whole connection instead if the parameter hard is true or the error
// requires that. A non-nil result ends the connection at once.
func (s *session) fail(ch *channel, id wire.ID, err error, hard bool) error {
	if errors.Is(err, rabbit.ErrClosed) || errors.Is(err, rabbit.ErrSilent) {
		return err
	}
	if s.Polled() {
		s.Defer(func() { s.failDeferred(ch, id, err, hard) })
		return nil
	}
	f := refusal.Of(err)
	text := f.Error()
	if len(text) > field.MaxName {
		text = text[:field.MaxName]
	}
	s.LogRefusal(id.String(), text, f)
	if ch != nil && !hard && !f.Hard {
		ch.Release()
		ch.reply(&wire.ChannelClose{
			ReplyCode: uint16(f.Code), ReplyText: []byte(text), FailedClass: id.Class(), FailedMethod: id.Number(),
		})
		return nil
	}
	switch s.phase {
	case greeting, starting:
		if f.Code != refusal.AccessRefused || !s.capabilities.authenticationFailureClose {
			return fmt.Errorf("%w: %w", rabbit.ErrSilent, f)
		}
		id = 0 // as in RabbitMQ
	default:
	}
	s.BeginClose()
	s.close(f.Code, text, id)
	return nil
}

// failDeferred calls session.fail for an error that the poller deferred or that no frame has caused.
func (s *session) failDeferred(ch *channel, id wire.ID, err error, hard bool) {
	if s.phase == running && (ch == nil || !ch.Released()) {
		_ = s.fail(ch, id, err, hard) // the result is always nil in this phase
	}
}

// close sends connection.close, after which only the reply is handled. It follows Client.BeginClose.
func (s *session) close(c refusal.Code, text string, id wire.ID) {
	s.phase = closing
	s.method(0, &wire.ConnectionClose{
		ReplyCode: uint16(c), ReplyText: []byte(text), FailedClass: id.Class(), FailedMethod: id.Number(),
	})
}

// Disconnect implements rabbit.Protocol.
func (s *session) Disconnect(reason string) {
	s.close(refusal.ConnectionForced, "CONNECTION_FORCED - "+reason, 0)
}

// whileClosing handles frames received after connection.close was sent.
func (s *session) whileClosing(f wire.Frame) error {
	if f.Type != wire.FrameMethod || f.Channel != 0 {
		return nil
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDConnectionCloseOk:
		return rabbit.ErrClosed
	case wire.IDConnectionClose:
		s.method(0, &wire.ConnectionCloseOk{})
	}
	return nil
}
