package amqp

import (
	"errors"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// phase is the state of a connection's handshake or shutdown.
type phase uint8

const (
	greeting phase = iota // the protocol header is awaited
	starting              // awaiting connection.start-ok
	securing              // awaiting connection.secure-ok
	tuning                // awaiting connection.tune-ok
	opening               // awaiting connection.open
	running
	closing // connection.close was sent; waiting for close-ok
)

// String names the phase as RabbitMQ does.
func (p phase) String() string {
	return [...]string{"pre_init", "starting", "securing", "tuning", "opening", "running", "closing"}[p]
}

var (
	// errClosed ends a connection normally.
	errClosed = errors.New("closed")
	// errSilent closes the socket after a delay, without connection.close.
	errSilent = errors.New("refused without connection.close")
)

// session is the state of a connection, without its socket. The reader owns it, unless a
// field's comment says otherwise. Its parts are embedded: s.tenant is a field of identity.
type session struct {
	server *Server
	out    *outbox // output to the client
	phase  phase
	// memory is the connection's share of the memory budget. Any goroutine may use it.
	memory *budget.Client

	channels map[uint16]*channel
	// owner is the broker session that owns this connection's exclusive queues, or nil.
	owner *queues.Session

	identity     // who the client is
	negotiated   // limits that both sides have agreed on
	transport    // callbacks into the connection
	readState    // parsing state
	inputState   // memory reserved for input
	burst        // work collected from the current read
	publishState // buffers for the message that is being published
	mailbox      // functions posted by other goroutines
	flow         // operations in flight at the broker
	consumeState // credit, streams and consumers of topics
}

// transport holds the session's callbacks into its connection.
type transport struct {
	// hungUp reports whether the client has closed the connection. It may block; see
	// listen.AwaitHungUp. gone is the same check without blocking.
	hungUp, gone func() bool
	// waitForAlarm waits briefly for a resource alarm to clear; awaitAccepting waits until
	// the broker accepts publishes. Both return false if the connection must end.
	waitForAlarm, awaitAccepting func() bool
	// submitted is set from a publish until the broker is found to accept more.
	submitted bool
	// flush writes as much of the outbox as possible without blocking.
	flush func()
	// startHeartbeats starts heartbeats with the given interval; 0 disables them.
	startHeartbeats func(seconds uint16)
	// connName returns the connection's name.
	connName func() string
	// disconnect ends the connection of a client that stalls. Any goroutine may call it.
	disconnect func()
	// aborted is closed when the connection is given up.
	aborted <-chan struct{}
}

// readState is the reader's parsing state.
type readState struct {
	run         listen.Runner // says which goroutine is the reader
	latest      *channel      // channel of the last frame, or nil
	drained     bool          // everything that was read is parsed
	deferred    bool          // the poller has left something to the connection's own goroutine
	framingLost bool          // framing is lost; discard all input
	abort       bool          // close the socket without connection.close
}

func newSession(s *Server, client string, loopback bool) *session {
	x := &session{
		server: s, channels: make(map[uint16]*channel),
		identity:   identity{client: client, principal: access.Principal{Loopback: loopback, Host: listen.Peer(client).Host}},
		negotiated: negotiated{frameMax: handshakeFrame},
		transport:  transport{hungUp: func() bool { return false }, startHeartbeats: func(uint16) {}, disconnect: func() {}, connName: func() string { return client }},
		readState:  readState{run: listen.NewRunner(s.opts.Broker, maxPolledRead)},
		mailbox:    mailbox{wakeReader: func() {}, answer: make(chan struct{}, 1)},
	}
	x.memory = s.opts.Budget.Open(client, nil, func() { x.disconnect() })
	x.out, x.input = newOutbox(&x.memory.Answers), x.memory.Requests.NewReservation()
	x.creditMemory.reserved = x.memory.Answers.NewReservation()
	x.flush = func() { x.out.wakeWriter() }
	x.streamer.init(x)
	x.answered = func() { x.answer <- struct{}{} }
	x.drainedCond = sync.NewCond(&x.flow.mu)
	return x
}

// feed handles the complete frames at the start of b. It returns their total length, and the
// length of the next frame or 0 if that is unknown. After feed has returned an error, the
// caller must not call it again, but must still write the outbox.
func (s *session) feed(b []byte) (n, need int, err error) {
	s.time = s.server.opts.Clock.Now().UnixMilli()
	if s.phase == greeting {
		if n, err = s.greet(b); err != nil || s.phase == greeting {
			return n, 0, err
		}
	}
	for !s.framingLost {
		f, size, ok, err := wire.ParseFrame(b[n:], s.frameMax)
		if err != nil {
			s.framingLost = true // the next frame boundary is unknown
			return len(b), 0, s.fail(nil, 0, refuse(codeFrameError, "%v", err), true)
		}
		if !ok {
			s.drained = n == len(b)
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
		return s.fail(nil, 0, refuse(codeUnexpectedFrame, "a heartbeat on channel %d", f.Channel), true)
	case f.Type < wire.FrameMethod || f.Type > wire.FrameBody:
		return s.fail(nil, 0, refuse(codeFrameError, "unknown frame type %d", f.Type), true)
	case s.phase != running && f.Channel != 0:
		return s.fail(nil, 0, refuse(codeChannelError, "frame for channel %d before the connection is open", f.Channel), true)
	case f.Channel != 0:
		return s.channelFrame(f)
	case f.Type != wire.FrameMethod:
		return s.fail(nil, 0, refuse(codeUnexpectedFrame, "content on channel 0"), true)
	}
	id, args, ok := wire.SplitMethod(f.Payload)
	if !ok {
		return s.fail(nil, 0, refuse(codeFrameError, "a method of %d bytes", len(f.Payload)), true)
	}
	row := s.server.table.lookup(id)
	switch {
	case row == nil:
		return s.fail(nil, id, refuse(codeFrameError, "%s is not for servers", id), true)
	case row.connection == nil, row.during != s.phase && row.during != anyPhase:
		return s.fail(nil, id, refuse(codeChannelError, "unexpected method in connection state %s", s.phase), true)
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
		if ch = s.channels[f.Channel]; ch == nil {
			return s.openChannel(f)
		}
		s.latest = ch
	}
	if ch.closing {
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
	if err != nil && !errors.Is(err, errChannelClosed) {
		return s.fail(ch, id, err, false)
	}
	return nil
}

// openChannel handles the first frame of a channel.
func (s *session) openChannel(f wire.Frame) error {
	id, args, ok := wire.SplitMethod(f.Payload)
	switch {
	case f.Type != wire.FrameMethod || !ok || id != wire.IDChannelOpen:
		return s.fail(nil, id, refuse(codeChannelError, "expected 'channel.open'"), true)
	case len(s.channels) >= int(s.channelMax):
		return s.fail(nil, id, refuse(codeNotAllowed,
			"number of channels opened (%d) has reached the negotiated channel_max (%d)", len(s.channels), s.channelMax), true)
	}
	var m wire.ChannelOpen
	if err := wire.Parse(&m, args); err != nil {
		return s.fail(nil, id, err, true)
	}
	t, err := s.server.stats.open(s.principal.Name, s.tenant)
	if err != nil {
		return s.fail(nil, id, err, true)
	}
	ch := newChannel(s, f.Channel, t)
	s.channels[f.Channel] = ch
	ch.reply(&wire.ChannelOpenOk{})
	return nil
}

// removeChannel drops a channel, whose number is free from now on.
func (s *session) removeChannel(ch *channel) {
	delete(s.channels, ch.number)
	s.latest = nil
	s.server.stats.close(s.principal.Name, ch.counts)
}

// fail reports a method's error to the client by closing the channel ch, which is nil for
// channel 0. It closes the whole connection instead if the parameter hard is true or the error
// requires that. A non-nil result ends the connection at once.
func (s *session) fail(ch *channel, id wire.ID, err error, hard bool) error {
	if errors.Is(err, errClosed) || errors.Is(err, errSilent) {
		return err
	}
	if s.run.Polled {
		s.deferred = true
		s.post(func() { s.failDeferred(ch, id, err, hard) })
		return nil
	}
	f := exceptionOf(err)
	text := f.Error()
	if len(text) > maxName {
		text = text[:maxName]
	}
	s.server.log.Info("refusing a method", "client", s.client, "user", s.principal.Name, "vhost", s.tenant, "method", id, "error", text)
	if f.code == codeAccessRefused && s.phase == running {
		s.auditDenied(id, f)
	}
	if ch != nil && !hard && !f.hard {
		ch.release()
		ch.reply(&wire.ChannelClose{
			ReplyCode: uint16(f.code), ReplyText: []byte(text), FailedClass: id.Class(), FailedMethod: id.Number(),
		})
		return nil
	}
	switch s.phase {
	case greeting, starting, securing:
		if f.code != codeAccessRefused || !s.capabilities.authenticationFailureClose {
			return fmt.Errorf("%w: %w", errSilent, f)
		}
		id = 0 // as in RabbitMQ
	default:
	}
	s.close(f.code, text, id)
	return nil
}

// failDeferred calls session.fail for an error that the poller deferred.
func (s *session) failDeferred(ch *channel, id wire.ID, err error, hard bool) {
	if s.phase == running && (ch == nil || !ch.closing) {
		_ = s.fail(ch, id, err, hard) // the result is always nil in this phase
	}
}

// close sends connection.close, after which only the reply is handled. Deliveries and
// exclusive queues are released first, so a client that reconnects can use them.
func (s *session) close(c code, text string, id wire.ID) {
	s.releaseChannels()
	s.deleteExclusiveQueues()
	s.phase = closing
	s.out.method(0, &wire.ConnectionClose{
		ReplyCode: uint16(c), ReplyText: []byte(text), FailedClass: id.Class(), FailedMethod: id.Number(),
	})
}

// forceClose closes the connection on the server's initiative. If the handshake is not
// complete, the socket is closed without sending connection.close.
func (s *session) forceClose(why string) {
	switch s.phase {
	case running:
		s.close(codeConnectionForced, "CONNECTION_FORCED - "+why, 0)
	case closing:
	default:
		s.abort = true
	}
}

// whileClosing handles frames received after connection.close was sent.
func (s *session) whileClosing(f wire.Frame) error {
	if f.Type != wire.FrameMethod || f.Channel != 0 {
		return nil
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDConnectionCloseOk:
		return errClosed
	case wire.IDConnectionClose:
		s.out.method(0, &wire.ConnectionCloseOk{})
	}
	return nil
}

// releaseChannels releases all channels' broker resources.
func (s *session) releaseChannels() {
	for _, ch := range s.channels {
		if !ch.closing {
			ch.release()
		}
	}
}

// end releases the connection's broker resources. It is called once, after reader and
// writer have stopped.
func (s *session) end() {
	s.memory.Close() // first, to wake the streamer if it is waiting for memory
	s.releaseChannels()
	for _, ch := range s.channels {
		s.removeChannel(ch)
	}
	s.streamer.end()
	s.deleteExclusiveQueues()
	if s.counted {
		s.server.stats.disconnect(s.principal.Name, s.tenant)
	}
}

// deleteExclusiveQueues deletes the connection's exclusive queues.
func (s *session) deleteExclusiveQueues() {
	if s.owner == nil {
		return
	}
	s.await(func(done func()) { s.server.opts.Broker.EndExclusive(s.owner, done) })
	s.await(func(done func()) { s.owner.Close(done) })
	s.owner = nil
}

// exclusive returns the broker session that owns this connection's exclusive queues.
func (s *session) exclusive() *queues.Session {
	if s.owner == nil {
		s.owner = s.server.opts.Broker.Queues.OpenSession()
	}
	return s.owner
}

// allowsKey checks topic permissions for a routing key. The caller has already checked
// action a on the exchange.
func (s *session) allowsKey(a access.Action, exchange, key string) error {
	return authorizeKey(s.server.opts.Broker, &s.principal, a, s.tenant, exchange, key)
}

func authorizeKey(b *broker.Broker, who *access.Principal, a access.Action, tenant, exchange, key string) error {
	if x := b.Metadata.Exchange(tenant, exchange); x == nil || x.Type != "topic" {
		return nil
	}
	r := access.Resource{Tenant: tenant, Type: access.Exchange, Name: exchange}
	if b.Metadata.AuthorizeKey(*who, a, r, key) != nil {
		return refuse(codeAccessRefused, "access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			key, exchange, tenant, who.Name)
	}
	return nil
}

// AccessRefused returns the error for a user who lacks a permission on a queue or exchange. cause is the
// authorizer's error.
func AccessRefused(user string, r access.Resource, cause error) error {
	if refused, ok := access.Refused(cause); ok && r.Naming == access.RoutingKey { // the queue, or the default exchange
		r.Type, r.Name = refused.Type, refused.Name
	}
	what := "queue"
	if r.Type == access.Exchange {
		what = "exchange"
	}
	var reason string
	if denial, ok := errors.AsType[*access.Explained](cause); ok {
		reason = ": " + denial.Reason
	}
	return refuse(codeAccessRefused, "access to %s '%s' in vhost '%s' refused for user '%s'%s", what, r.Name, r.Tenant, user, reason)
}

// allows checks that the client may perform action a on a resource. The method's row in api.go
// must list (a, t).
func (s *session) allows(a access.Action, t access.Type, name string) error {
	return s.allowsRight(access.Right{Action: a, Resource: access.Resource{Tenant: s.tenant, Type: t, Name: name}})
}

// allowsRight is allows for any resource.
func (s *session) allowsRight(r access.Right) error {
	if err := s.server.opts.Access.Authorize(s.principal, r.Action, r.Resource); err != nil {
		return AccessRefused(s.principal.Name, r.Resource, err)
	}
	return nil
}
