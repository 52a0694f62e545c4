package rabbit

import (
	"crypto/x509"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// Most tests speak AMQP 0-9-1. Package amqp imports this one, so they are in an external package,
// and reach the internals through this file.

const (
	MaxReadBuffer = maxReadBuffer
	MaxPolledRead = maxPolledRead
	MaxBatchBytes = maxBatchBytes
	Pending       = pending
	ReturnedAcked = returnedAcked
)

func (s *Server) Options() *Options                { return &s.opts }
func (s *Server) SetLingerTime(d time.Duration)    { s.times.linger = d }
func (s *Server) SetIdleTime(d time.Duration)      { s.times.idle = d }
func (s *Server) SetHandshakeTime(d time.Duration) { s.times.handshake = d }
func (s *Server) SetPoller(p *listen.Poller)       { s.poller = p }
func (s *Server) OpenConns() int                   { return len(s.open()) }
func (s *Server) TracesAny() bool                  { return s.tracing.vhosts.Load() != nil }

// ForgetExchanges prunes the exchanges' counters, and returns how many are left and how many are recorded as left.
func (s *Server) ForgetExchanges() (left, recorded int) {
	s.exchanges.mu.Lock()
	defer s.exchanges.mu.Unlock()
	s.forgetExchangesLocked()
	return len(s.exchanges.counts), s.exchanges.kept
}

// Driver lets a test act as the reader and the writer of a Client.
type Driver struct{ *Client }

// NewDriver returns a loopback client without a socket, which calls awaitAccepting under back-pressure.
func (l *Listener) NewDriver(awaitAccepting func() bool) Driver {
	s := newClient(l.server, "127.0.0.1:1", true)
	s.waitForAlarm, s.awaitAccepting = func() bool { return false }, awaitAccepting
	s.wakeReader = func() { signal(s.out.wake) }
	s.Speak(l.speak(s))
	return Driver{s}
}

func (s Driver) Feed(b []byte) (n, need int, err error) { return s.feed(b) }
func (s Driver) EndBurst()                              { s.endBurst() }
func (s Driver) RunPosted() bool                        { return s.runPosted() }
func (s Driver) GrantCredit()                           { s.grantCredit() }
func (s Driver) End()                                   { s.end() }
func (s Driver) OverLimit() bool                        { return s.overLimit() }
func (s Driver) TakeOutput(spare []byte) []byte         { return s.out.take(spare) }
func (s Driver) Woken() <-chan struct{}                 { return s.out.wake }
func (s Driver) LaggingQueue() *queues.Queue            { return s.laggingQueue() }
func (s Driver) Behind() *queues.Queue                  { return s.behind }
func (s Driver) SetBehind(q *queues.Queue)              { s.behind = q }
func (s Driver) SetPhase(p Phase)                       { s.phase = p }
func (s Driver) SetLoopback(on bool)                    { s.principal.Loopback = on }
func (s Driver) SetCertificate(c *x509.Certificate)     { s.certificate = c }
func (s Driver) OnAlarm(wait func() bool)               { s.waitForAlarm = wait }
func (s Driver) Runner() *listen.Runner                 { return &s.run }
func (s Driver) ExpirePartitionCheck()                  { s.partitionsCheckedAt -= partitionCheckInterval }

// Poll handles the frames that the poller would, and returns their length.
func (s Driver) Poll(b []byte) (n int) {
	if s.phase == Running && len(s.topicConsumers) == 0 {
		s.deferred, s.run.Polled = false, true
		n = s.handleNonBlocking(b)
		s.run.Polled = false
		s.runPosted()
	}
	return n
}

func (s Driver) Channel(number uint16) *Channel {
	for ch := range s.channels {
		if ch.number == number {
			return ch
		}
	}
	return nil
}

func (ch *Channel) Counters() *stats.Set { return ch.counts }
func (ch *Channel) Prefetch() int        { return ch.prefetch }

// EnqueueMandatory batches a mandatory message as if it had been routed to q.
func (ch *Channel) EnqueueMandatory(q *queues.Queue, body []byte) {
	ch.content.mandatory, ch.content.Properties = true, new(field.Properties).AppendTo(nil)
	ch.enqueue([]*queues.Queue{q}, queues.BatchInfo{}, body)
}

type Confirms = confirms

// NewConfirms returns enabled confirms that share only the channel's encoder.
func (ch *Channel) NewConfirms() *Confirms {
	c := &confirms{counts: new(stats.Set), encoder: ch.encoder}
	c.enable()
	return c
}

func (c *confirms) Add(n int) uint64                      { return c.add(n) }
func (c *confirms) Settle(spans []uint64, f Outcome) bool { return c.settle(spans, f, nil) }
func (c *confirms) AckReturned(b []byte) []byte           { return c.ackReturned(b) }
func (c *confirms) AppendTo(b []byte) []byte              { return c.appendTo(b) }
func (c *confirms) End(b []byte) []byte                   { return c.end(b) }

type Conn = conn

func (l *Listener) NewConn(nc net.Conn) *Conn { return l.newConn(nc) }

func (c *conn) Driver() Driver            { return Driver{c.client} }
func (c *conn) HasSocket() bool           { return c.socket != nil }
func (c *conn) Writer() *atomic.Bool      { return &c.writer }
func (c *conn) Ending() *atomic.Bool      { return &c.ending }
func (c *conn) Writing() *sync.Mutex      { return &c.writing }
func (c *conn) Unwritten() []byte         { return c.unwritten }
func (c *conn) Finished() <-chan struct{} { return c.finished }
func (c *conn) WakeWriter()               { c.wakeWriter() }
func (c *conn) InterruptRead()            { c.interruptRead() }
func (c *conn) ReadMore() error           { return c.read(0) }
func (c *conn) Buffered() int             { return c.end }
func (c *conn) SkipBuffered()             { c.start = c.end }
func (c *conn) Lendable() bool            { return c.lendable() }
func (c *conn) Parked() bool              { return c.state.Load() == parked }

// Oversleep leaves the connection as a stall of the server beyond the read deadline does.
func (c *conn) Oversleep() { c.deadline, c.silent = time.Unix(1, 0), true }

func (s *Client) SetLoginFrom(from LoginFrom) { s.loginFrom = from }
