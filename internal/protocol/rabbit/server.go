package rabbit

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorizer checks the permissions of every request. Authorize returns nil if the principal may
// perform action a on resource r.
type Authorizer interface {
	Authorize(who access.Principal, a access.Action, r access.Resource) error
}

// Options configures a server.
type Options struct {
	Broker *broker.Broker
	Access Authorizer
	// RequireLogin treats clients on loopback like those of other machines; see listen.AsRemote.
	RequireLogin bool
	// Budget bounds the memory of publishes and deliveries. If it is nil, the server creates
	// its own budget.
	Budget *budget.Budget
	// Cluster reaches the other nodes; nil for a standalone server.
	Cluster rpc.Carrier
	// Clock tells the time that is written into messages.
	Clock clock.Clock
	// Audit records refusals and changes, and delays failed logins; nil does neither.
	Audit *audit.Log
	// Logger; default slog.Default().
	Logger *slog.Logger
	// MaxMessage is the body size limit in bytes. DefaultMaxMessage is its default and
	// maximum.
	MaxMessage int64
}

// DefaultMaxMessage is the default max_message_size of RabbitMQ 3, in bytes.
const DefaultMaxMessage = 128 << 20

// Server holds what the connections of all protocols share. All methods may be called from any goroutine.
type Server struct {
	opts    Options
	times   timeouts
	replies replyDirectory
	batches sync.Pool // of *batch
	bodies  sync.Pool // of *[]byte, for messages that come in several frames

	poller   *listen.Poller
	flushers *listen.Flushers

	mu        sync.Mutex // guards listeners
	listeners []*Listener
	tracing   tracing
	// exchanges holds the per-exchange counters.
	exchanges exchangeCounters
	stats     *stats.Registry
	writers   atomic.Int32  // goroutines that write, or wait for output
	pipes     atomic.Uint64 // in-process connections opened so far
}

// timeouts holds the durations of limits.go, which tests shorten.
type timeouts struct{ handshake, refusal, close, linger, write, alarmPoll, idle time.Duration }

// New returns a server that does not listen yet.
func New(opts Options) *Server {
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Cluster == nil {
		opts.Cluster = rpc.Alone{}
	}
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.MaxMessage == 0 {
		opts.MaxMessage = DefaultMaxMessage
	}
	if opts.Budget == nil {
		opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	}
	s := &Server{
		opts: opts,
		times: timeouts{
			handshake: handshakeTime, refusal: refusalDelay, close: closeTime, linger: lingerTime,
			write: writeTimeout, alarmPoll: alarmPollInterval, idle: idleTime,
		},
		flushers: listen.NewFlushers(runtime.GOMAXPROCS(0) / 2),
		poller:   listen.NewPoller(max(1, runtime.GOMAXPROCS(0)/2)),
	}
	s.stats = stats.NewRegistry(opts.Broker)
	s.serveCluster()
	return s
}

// Stats returns the counters of all connections.
func (s *Server) Stats() *stats.Registry { return s.stats }

// Listener serves the connections of one protocol. All methods may be called from any goroutine.
type Listener struct {
	server    *Server
	speak     func(*Client) Protocol
	gate      *listen.Gate[*conn]
	log       *slog.Logger
	loginFrom LoginFrom
	screen    *mismatch.Screen // nil if the protocol checks its first bytes itself
}

// NewListener returns a listener whose connections start with the Protocol that speak returns.
// from selects the certificate field that names the user; default FromNothing.
func (s *Server) NewListener(log *slog.Logger, from LoginFrom, speak func(*Client) Protocol) *Listener {
	l := &Listener{server: s, speak: speak, log: log, loginFrom: cmp.Or(from, FromNothing)}
	l.gate = listen.New(listen.Clients(), log, l.newConn)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, l)
	return l
}

// RefuseOthers makes the listener refuse clients that start with another protocol. It must precede Serve.
func (l *Listener) RefuseOthers(served mismatch.Protocol) {
	l.screen = mismatch.NewScreen(served, l.log)
}

// open returns the connections of all listeners.
func (s *Server) open() (all []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		all = append(all, l.gate.Open()...)
	}
	return all
}

// Serve accepts connections from a socket until that is closed; see listen.Gate.
func (l *Listener) Serve(socket net.Listener) error { return l.gate.Serve(socket) }

// Shutdown closes all connections, and drops those that have not replied when ctx is done. The
// caller must close the sockets first. The server ends with its last listener.
func (l *Listener) Shutdown(ctx context.Context) {
	l.gate.Shutdown(ctx)
	s := l.server
	s.mu.Lock()
	s.listeners = slices.DeleteFunc(s.listeners, func(x *Listener) bool { return x == l })
	last := len(s.listeners) == 0
	s.mu.Unlock()
	if last {
		s.poller.Close()
	}
}

// Pipe returns the client's end of an in-process connection. The access rules for the IP address
// host apply to it. If nested is set, the caller reserves the memory for its messages.
func (l *Listener) Pipe(host string, nested bool) net.Conn {
	ours, theirs := net.Pipe()
	name, here := pipeAddr("inside:"+strconv.FormatUint(l.server.pipes.Add(1), 10)), pipeAddr("pipe")
	l.gate.Admit(&pipeConn{theirs, here, name, host, nested})
	return &pipeConn{ours, name, here, host, nested}
}

// pipeConn is an in-process connection. A number in place of the port makes its address
// unique.
type pipeConn struct {
	net.Conn
	local, remote pipeAddr
	host          string // see Listener.Pipe
	nested        bool   // see budget.Client.Nest
}

// LocalAddr implements net.Conn.
func (c *pipeConn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *pipeConn) RemoteAddr() net.Addr { return c.remote }

type pipeAddr string

func (pipeAddr) Network() string  { return "pipe" }
func (a pipeAddr) String() string { return string(a) }

// isLoopback reports whether an address is one of this machine's own.
func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.AddrPort().Addr().Unmap().IsLoopback() || isInProcess(a)
}

// isInProcess reports whether an address is one within the process.
func isInProcess(a net.Addr) bool { return a.Network() == "pipe" }
