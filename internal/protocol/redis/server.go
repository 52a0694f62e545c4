package redis

import (
	"context"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorizer checks the permissions of every command. Authorize returns nil if the principal
// may perform action a on resource r.
type Authorizer interface {
	Authorize(who access.Principal, a access.Action, r access.Resource) error
	// DescribesAll reports whether the principal may describe every topic of a tenant, whatever
	// its name. It may return false when it cannot tell.
	DescribesAll(who access.Principal, tenant string) bool
}

// Options configures a server.
type Options struct {
	Broker *broker.Broker
	Access Authorizer
	// RequireLogin treats clients on loopback like those of other machines; see listen.AsRemote.
	RequireLogin bool
	// Budget bounds the memory of commands and replies. If it is nil, the server creates its
	// own budget.
	Budget *budget.Budget
	// Clock provides entry timestamps and the timeouts of blocking commands.
	Clock clock.Clock
	// Tasks runs the finishers of interrupted transactions; default clock.Goroutines.
	Tasks clock.Scheduler
	// Audit records refusals and changes, and delays failed logins; nil does neither.
	Audit *audit.Log
	// Logger; default slog.Default().
	Logger *slog.Logger
	// Flush lets clients delete every key at once.
	Flush bool
	// Software is the server's real name and version.
	Software string
}

// Server answers Redis clients. All methods may be called from any goroutine.
type Server struct {
	opts        Options
	table       *table
	log         *slog.Logger
	started     time.Time
	readTimeout time.Duration // tests shorten it
	// countedBytes is maxCountedBytes. Tests lower it.
	countedBytes int
	// inCluster reports whether this node has peers. Tests replace it.
	inCluster func() bool
	finishers finishers
	// transactions counts those that are running, and overlapping their commands in overlapStrings.
	transactions, overlapping atomic.Int64

	ids      atomic.Int64 // last client ID assigned
	accepted atomic.Int64 // connections so far
	// transactionTime is the usual duration of a transaction, a time.Duration.
	transactionTime atomic.Int64
	open            atomic.Int64 // connections now
	batches         sync.Pool    // of *adding
	errors          tally        // error replies, by code
	tuning          tuning
	watchers        sync.Mutex      // see lockWatchers
	keyLocks        *keylocks.Locks // the broker's; tests replace it
	// creations are shared by the keys with the same hash; see creationLock.
	creations [creationLocks]sync.RWMutex

	streamCounts streamCounts

	poller   *listen.Poller
	flushers *listen.Flushers
	gate     *listen.Gate[*conn]
	screen   *mismatch.Screen
}

// protocolName is the name of this protocol in logs.
const protocolName = "redis"

// New returns a server that does not listen yet.
func New(opts Options) *Server {
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.Tasks == nil {
		opts.Tasks = clock.Goroutines{}
	}
	if opts.Budget == nil {
		opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	}
	s := &Server{
		opts: opts, table: newTable(), log: opts.Logger.With("protocol", protocolName), started: opts.Clock.Now(),
		readTimeout: readTimeout, poller: listen.NewPoller(max(1, runtime.GOMAXPROCS(0)/2)),
		flushers: listen.NewFlushers(runtime.GOMAXPROCS(0) / 2), countedBytes: maxCountedBytes,
		keyLocks: opts.Broker.KeyLocks,
	}
	s.inCluster = func() bool { return opts.Broker.Replicated(record.MetadataShard) }
	s.tuning.init()
	s.screen = mismatch.NewScreen(mismatch.Redis, s.log)
	s.gate = listen.New(listen.Clients(), s.log, s.newConn)
	s.startFinishers()
	return s
}

// Serve accepts connections from l until it is closed; see listen.Gate.
func (s *Server) Serve(l net.Listener) error { return s.gate.Serve(l) }

// ServeConn runs one connection on the calling goroutine, until it ends. The simulator uses it in place of Serve.
func (s *Server) ServeConn(nc net.Conn) { s.newConn(nc).Serve(func() {}) }

// Shutdown stops reading from all connections, lets commands in flight reply until ctx is done,
// and closes the connections. The caller must close the listeners first.
func (s *Server) Shutdown(ctx context.Context) {
	finished := s.finishers.stop()
	s.gate.Shutdown(ctx)
	s.poller.Close()
	select {
	case <-finished:
	case <-ctx.Done():
	}
}
