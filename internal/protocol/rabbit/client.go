package rabbit

import (
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Phase is the state of a connection's handshake or shutdown.
type Phase uint8

// The phases, in order.
const (
	Greeting Phase = iota // until Client.Login or Client.Leave
	Opening               // until Client.Open
	Running
	Closing // the server has closed the connection, and waits for the client's answer
)

var (
	// ErrClosed ends a connection normally.
	ErrClosed = errors.New("closed")
	// ErrSilent closes the socket after a delay, which slows the guessing of passwords.
	ErrSilent = errors.New("refused during the handshake")
)

// Client is the state of a connection, without its socket. The reader owns it, unless a
// field's comment says otherwise. Its parts are embedded: s.tenant is a field of identity.
type Client struct {
	server   *Server
	protocol Protocol
	traits   Traits
	out      *outbox // output to the client
	phase    Phase
	// silence is how long the client may send nothing; 0: forever.
	silence time.Duration
	// memory is the connection's share of the memory budget. Any goroutine may use it.
	memory *budget.Client

	channels map[*Channel]struct{}
	// owner is the broker session that owns this connection's exclusive queues, or nil.
	owner *queues.Session

	identity     // the client's address, user and vhost
	transport    // callbacks into the connection
	readState    // parsing state
	inputState   // memory reserved for input
	burst        // work collected from the current read
	publishState // buffers for the message that is being published
	alarmState   // publishes that wait for a resource alarm
	mailbox      // functions posted by other goroutines
	flow         // operations in flight at the broker
	consumeState // credit, streams and consumers of topics
}

// readState is the reader's parsing state.
type readState struct {
	run      listen.Runner // says which goroutine is the reader
	drained  bool          // everything that was read is parsed
	deferred bool          // the poller has left something to the connection's own goroutine
	abort    bool          // close the socket without further output
	shed     bool          // see WasShed
}

// transport holds the client's callbacks into its connection.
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
	startHeartbeats func(interval time.Duration, frame []byte)
	// connName returns the connection's name.
	connName func() string
	// disconnect ends the connection of a client that stalls. Any goroutine may call it.
	disconnect func()
	// drain is conn.Drain.
	drain func()
	// aborted is closed when the connection is given up.
	aborted <-chan struct{}
}

func newClient(s *Server, client string, loopback bool) *Client {
	x := &Client{
		server: s, channels: make(map[*Channel]struct{}),
		identity: identity{address: client, principal: access.Principal{Loopback: loopback, Host: listen.Peer(client).Host}},
		transport: transport{
			hungUp:          func() bool { return false },
			startHeartbeats: func(time.Duration, []byte) {},
			disconnect:      func() {},
			connName:        func() string { return client },
		},
		readState: readState{run: listen.NewRunner(s.opts.Broker, maxPolledRead)},
		mailbox:   mailbox{wakeReader: func() {}, answer: make(chan struct{}, 1)},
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

// Speak sets the protocol that receives all further input. It is allowed until the login.
func (s *Client) Speak(p Protocol) { s.protocol, s.traits = p, p.Traits() }

// Phase returns the connection's phase.
func (s *Client) Phase() Phase { return s.phase }

// Broker returns the server's broker.
func (s *Client) Broker() *broker.Broker { return s.server.opts.Broker }

// Send calls fn, with the outbox locked, to append whole frames to the output. Any goroutine may call it.
func (s *Client) Send(fn func(b []byte) []byte) { s.out.append(fn) }

// Answers returns the account for output that a protocol keeps outside the outbox.
func (s *Client) Answers() *budget.Account { return &s.memory.Answers }

// Heartbeats sends frame after each interval without output, and ends the connection when the
// client has been silent for the given time. 0 disables either.
func (s *Client) Heartbeats(interval time.Duration, frame []byte, silence time.Duration) {
	s.silence = silence
	s.startHeartbeats(interval, frame)
}

// feed passes a burst to the protocol; see Protocol.Feed.
func (s *Client) feed(b []byte) (n, need int, err error) {
	s.time = s.Now()
	n, need, err = s.protocol.Feed(b)
	s.drained = n == len(b)
	return n, need, err
}

// Polled reports whether the reader is the poller, which must not block.
func (s *Client) Polled() bool { return s.run.Polled }

// Defer runs fn, which may block, on the connection's own goroutine and before the next frame.
func (s *Client) Defer(fn func()) {
	if !s.run.Polled {
		fn()
		return
	}
	s.deferred = true
	s.Post(fn)
}

// Leave completes the work of a client that says goodbye, and releases its deliveries and
// exclusive queues. The protocol then answers, and returns ErrClosed.
func (s *Client) Leave() {
	s.phase = max(s.phase, Opening) // even without a login, the client closes the socket first
	s.endBurst()
	s.submitParked()
	s.AwaitPending()
	s.releaseChannels()
	s.deleteExclusiveQueues()
}

// BeginClose starts the phase Closing, which the protocol then announces. Deliveries and
// exclusive queues are released first, so a client that reconnects can use them.
func (s *Client) BeginClose() {
	s.releaseChannels()
	s.deleteExclusiveQueues()
	s.phase = Closing
}

// ForceClose closes the connection on the server's initiative. If the handshake is not
// complete, only the socket is closed.
func (s *Client) ForceClose(why string) {
	switch s.phase {
	case Running:
		s.BeginClose()
		s.protocol.Disconnect(why)
	case Closing:
	default:
		s.abort = true
	}
}

// closeForShedding is ForceClose at a node that may have no majority. It tells the client first,
// because releasing its deliveries and exclusive queues may take until the majority returns.
func (s *Client) closeForShedding(why string) {
	if s.phase != Running {
		s.ForceClose(why)
		return
	}
	s.phase, s.shed = Closing, true // a blocked publish waits only in the phase Running
	consumers := make(map[*Channel]map[string]*Subscription)
	for ch := range s.channels {
		if !ch.closing {
			consumers[ch] = ch.stop()
		}
	}
	s.protocol.Disconnect(why)
	s.endQuiet()
	for ch, its := range consumers {
		ch.releaseConsumers(its)
	}
	s.deleteExclusiveQueues()
}

// WasShed reports whether the connection is being closed because the client must use another node.
func (s *Client) WasShed() bool { return s.shed }

// Drain is ForceClose after the input that is already in transit. Any goroutine may call it.
func (s *Client) Drain() { s.drain() }

// releaseChannels releases all channels' broker resources.
func (s *Client) releaseChannels() {
	for ch := range s.channels {
		ch.Release()
	}
}

// end releases the connection's broker resources. It is called once, after reader and
// writer have stopped.
func (s *Client) end() {
	s.memory.Close() // first, to wake the streamer if it is waiting for memory
	s.releaseChannels()
	for ch := range s.channels {
		ch.Close()
	}
	s.streamer.end()
	s.deleteExclusiveQueues()
	if p, ok := s.protocol.(Finisher); ok {
		p.Finish()
	}
	if s.counted {
		s.server.stats.Disconnect(s.statsOwner())
	}
}

// deleteExclusiveQueues deletes the connection's exclusive queues.
func (s *Client) deleteExclusiveQueues() {
	if s.owner == nil {
		return
	}
	s.await(func(done func()) { s.server.opts.Broker.EndExclusive(s.owner, done) })
	s.await(func(done func()) { s.owner.Close(done) })
	s.owner = nil
}

// exclusive returns the broker session that owns this connection's exclusive queues.
func (s *Client) exclusive() *queues.Session {
	if s.owner == nil {
		s.owner = s.server.opts.Broker.Queues.OpenSession()
	}
	return s.owner
}

// SetClientID sets the value of {client_id} in topic permissions. It is allowed until a channel is opened.
func (s *Client) SetClientID(id string) { s.principal.ClientID = access.NewClientID(id) }

// AllowsQueue checks that the client may perform action a on a queue. Any goroutine may call it.
func (s *Client) AllowsQueue(a access.Action, name string) error {
	return s.allows(a, access.Topic, name)
}

// Now returns the time in ms since the Unix epoch. Any goroutine may call it.
func (s *Client) Now() int64 { return s.server.opts.Clock.Now().UnixMilli() }

// allowsKey checks topic permissions for a routing key. The caller has already checked
// action a on the exchange.
func (s *Client) allowsKey(a access.Action, exchange, key string) error {
	return declare.AuthorizeKey(s.server.opts.Broker, &s.principal, a, s.tenant, exchange, key)
}

// allows checks that the client may perform action a on a resource.
func (s *Client) allows(a access.Action, t access.Type, name string) error {
	return s.allowsRight(access.Right{Action: a, Resource: access.Resource{Tenant: s.tenant, Type: t, Name: name}})
}

// allowsRight is allows for any resource.
func (s *Client) allowsRight(r access.Right) error {
	if err := s.server.opts.Access.Authorize(s.principal, r.Action, r.Resource); err != nil {
		return refusal.Denied(s.principal.Name, r.Resource, err)
	}
	return nil
}
