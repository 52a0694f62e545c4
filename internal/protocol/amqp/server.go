package amqp

import (
	"context"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorizer checks the permissions of every method. Authorize returns nil if the principal may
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
	Cluster Cluster
	// Clock tells the time that is written into messages.
	Clock clock.Clock
	// Audit records refusals and changes, and delays failed logins; nil does neither.
	Audit *audit.Log
	// Logger; default slog.Default().
	Logger *slog.Logger
	// Product and Version are reported to clients. Several clients adapt their behaviour to
	// these values, so the defaults name the RabbitMQ release that the server imitates.
	Product, Version string
	// LoginFrom selects the certificate field that names the user; default FromNothing.
	LoginFrom LoginFrom
	// MaxMessage is the body size limit in bytes. DefaultMaxMessage is its default and
	// maximum.
	MaxMessage int64
	// Software is the server's real name and version.
	Software string
}

// DefaultProduct and DefaultVersion are reported to clients unless Options override them.
const (
	DefaultProduct = "RabbitMQ"
	DefaultVersion = "3.13.7"
	// DefaultMaxMessage is the default max_message_size of RabbitMQ 3, in bytes.
	DefaultMaxMessage = 128 << 20
)

// Server answers AMQP clients. All methods may be called from any goroutine.
type Server struct {
	opts    Options
	table   *methodTable
	log     *slog.Logger
	times   timeouts
	replies replyDirectory
	batches sync.Pool // of *batch
	bodies  sync.Pool // of *[]byte, for messages that come in several frames

	poller   *listen.Poller
	flushers *listen.Flushers

	gate    *listen.Gate[*conn]
	screen  *mismatch.Screen
	tracing tracing
	// exchanges holds the per-exchange counters.
	exchanges exchangeCounters
	stats     *serverStats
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
		opts.Cluster = noCluster{}
	}
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.Product == "" {
		opts.Product = DefaultProduct
	}
	if opts.Version == "" {
		opts.Version = DefaultVersion
	}
	if opts.LoginFrom == "" {
		opts.LoginFrom = FromNothing
	}
	if opts.MaxMessage == 0 {
		opts.MaxMessage = DefaultMaxMessage
	}
	if opts.Budget == nil {
		opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	}
	s := &Server{
		opts:  opts,
		table: newTable(methods),
		times: timeouts{
			handshake: handshakeTime, refusal: refusalDelay, close: closeTime, linger: lingerTime,
			write: writeTimeout, alarmPoll: alarmPollInterval, idle: idleTime,
		},
		log:      opts.Logger.With("protocol", protocolName),
		flushers: listen.NewFlushers(runtime.GOMAXPROCS(0) / 2),
		poller:   listen.NewPoller(max(1, runtime.GOMAXPROCS(0)/2)),
	}
	s.stats = newServerStats(opts.Broker)
	s.screen = mismatch.NewScreen(mismatch.AMQP, s.log)
	s.gate = listen.New(listen.Clients(), s.log, s.newConn)
	s.serveCluster()
	return s
}

// protocolName is the name of this protocol in logs.
const protocolName = "amqp"

// Serve accepts connections from l until it is closed; see listen.Gate.
func (s *Server) Serve(l net.Listener) error { return s.gate.Serve(l) }

// Connect returns an in-process client of this server, which may log in with client.Inside. ctx
// bounds only the login.
func (s *Server) Connect(ctx context.Context, l *client.Login) (*client.Conn, error) {
	return s.connect(ctx, "", false, l)
}

// ConnectFor is Connect on behalf of a client at an IP address, so that access rules for that
// address apply. The caller reserves the memory for the messages, so the connection never waits
// for the memory budget.
func (s *Server) ConnectFor(ctx context.Context, host string, l *client.Login) (*client.Conn, error) {
	return s.connect(ctx, host, true, l)
}

func (s *Server) connect(ctx context.Context, host string, nested bool, l *client.Login) (*client.Conn, error) {
	ours, theirs := net.Pipe()
	name, here := pipeAddr("inside:"+strconv.FormatUint(s.pipes.Add(1), 10)), pipeAddr("pipe")
	s.gate.Admit(&pipeConn{theirs, here, name, host, nested})
	return client.Open(ctx, &pipeConn{ours, name, here, host, nested}, l)
}

// pipeConn is an in-process connection. A number in place of the port makes its address
// unique.
type pipeConn struct {
	net.Conn
	local, remote pipeAddr
	host          string // see ConnectFor
	nested        bool   // see budget.Client.Nest
}

// LocalAddr implements net.Conn.
func (c *pipeConn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *pipeConn) RemoteAddr() net.Addr { return c.remote }

type pipeAddr string

func (pipeAddr) Network() string  { return "pipe" }
func (a pipeAddr) String() string { return string(a) }

// Shutdown closes all connections with CONNECTION_FORCED, and drops those that have not
// replied when ctx is done. The caller must close the listeners first.
func (s *Server) Shutdown(ctx context.Context) {
	s.gate.Shutdown(ctx)
	s.poller.Close()
}

// isLoopback reports whether an address is one of this machine's own.
func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.AddrPort().Addr().Unmap().IsLoopback() || isInProcess(a)
}

// isInProcess reports whether an address is one within the process.
func isInProcess(a net.Addr) bool { return a.Network() == "pipe" }
