package kafka

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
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
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Authorizer checks the permissions of every operation. Authorize returns nil if the principal
// may perform action a on resource r.
type Authorizer interface {
	Authorize(who access.Principal, a access.Action, r access.Resource) error
}

// Options configures a server.
type Options struct {
	Broker *broker.Broker
	Access Authorizer
	// Budget bounds the memory of requests and responses. If it is nil, the server creates its
	// own budget.
	Budget *budget.Budget
	// Policy decides which unauthenticated clients are trusted.
	Policy access.Policy
	// RequireLogin treats clients on loopback like those of other machines; see listen.AsRemote.
	RequireLogin bool
	// AllowWithoutRules lets clients that have logged in do everything with a resource that no
	// rule matches.
	AllowWithoutRules bool
	// Subjects maps the subjects of client certificates to user names.
	Subjects listen.Mapping
	// Tokens checks logins by OAUTHBEARER, which is not offered if it is nil.
	Tokens TokenVerifier
	// LoginLifetime is how long a SASL login is valid; 0 means forever.
	LoginLifetime time.Duration
	// DataDir is the node's data folder, as reported by DescribeLogDirs.
	DataDir string
	// CompactionMemory is the bytes available for the keys of a compacted topic, as reported by
	// DescribeConfigs.
	CompactionMemory int64
	// Rack is the node's rack, or "". With FetchFromFollowers, consumers in other racks are sent to a
	// replica in theirs. Followers is required if either is set, and in a cluster.
	Rack               string
	FetchFromFollowers bool
	Followers          Followers
	// BeyondEnd, if not nil, is told of each fetch beyond the end of a partition. It must not block.
	BeyondEnd func(record.PartitionID, record.Offset)
	// Clock is the time that long polls and fetch sessions are measured by.
	Clock clock.Clock
	// Audit records refusals and changes, and delays failed logins; nil does neither.
	Audit *audit.Log
	// Logger; default slog.Default().
	Logger *slog.Logger
}

// Server answers Kafka clients. All methods may be called from any goroutine.
type Server struct {
	opts  Options
	table *table
	log   *slog.Logger
	times timeouts
	// actsAs is another node id, set by tests to make their only replica a follower.
	actsAs record.NodeID

	sessions     *fetchSessions
	meters       meters    // quota usage
	calls        sync.Pool // of *call
	produceCalls sync.Pool // of *produceCall
	fetchCalls   sync.Pool // of *fetchCall

	secret [sha256.Size]byte // key for the fake SCRAM verifiers of unknown users

	produceTimes, fetchTimes Latency
	fetched                  rackBytes

	shareSessions shareSessions

	makingOffsets atomic.Bool // __consumer_offsets is being created

	readers  sync.Pool // of *bufio.Reader
	poller   *listen.Poller
	flushers *listen.Flushers
	gate     *listen.Gate[*conn]
	screen   *mismatch.Screen
}

// timeouts are those of limits.go; tests shorten them.
type timeouts struct{ idle, read, write time.Duration }

// New returns a server that does not listen yet.
func New(opts Options) *Server {
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.Budget == nil {
		opts.Budget = budget.New(budget.DefaultLimit, opts.Logger)
	}
	s := &Server{
		opts:  opts,
		table: newTable(apis),
		times: timeouts{idle: idleTimeout, read: readTimeout, write: writeTimeout},
		log:   opts.Logger.With("protocol", protocolName),

		sessions: newFetchSessions(uint64(opts.Clock.Now().UnixNano())),
		flushers: listen.NewFlushers(runtime.GOMAXPROCS(0) / 2),
		poller:   listen.NewPoller(max(1, runtime.GOMAXPROCS(0)/2)),
	}
	_, _ = rand.Read(s.secret[:]) // it never fails
	s.screen = mismatch.NewScreen(mismatch.Kafka, s.log)
	s.gate = listen.New(listen.Clients(), s.log, s.newConn)
	return s
}

// Serve accepts connections from l until it is closed; see listen.Gate.
func (s *Server) Serve(l net.Listener) error { return s.gate.Serve(l) }

// ServeInternal is like Serve for the internal listener, whose clients receive the nodes' internal addresses.
func (s *Server) ServeInternal(l net.Listener) error {
	return s.gate.ServeWith(l, func(nc net.Conn) *conn {
		c := s.newConn(nc)
		c.session.internal = true
		return c
	})
}

// Shutdown stops reading from all connections, lets calls in flight be answered until ctx is
// done, and closes the connections. The caller must close the listeners first.
func (s *Server) Shutdown(ctx context.Context) {
	s.gate.Shutdown(ctx)
	s.poller.Close()
}

// authorize checks that the caller may perform action a on a resource.
func (s *Server) authorize(c *call, a access.Action, t access.Type, name string) error {
	return s.authorizeAs(c.principal, a, t, name)
}

// authorizeAs is like authorize, for a check that may outlive its call.
func (s *Server) authorizeAs(who access.Principal, a access.Action, t access.Type, name string) error {
	r := access.Resource{Tenant: who.Tenant, Type: t, Name: name, Naming: access.KafkaName}
	who.Via = access.ViaKafka
	err := s.opts.Access.Authorize(who, a, r)
	if err != nil && s.opts.AllowWithoutRules && s.opts.Broker.Metadata.AllowsWithoutRules(who, r) {
		return nil
	}
	return err
}

// splitAddress splits host:port; an address without a port has port 0.
func splitAddress(a string) (host string, port int32) {
	h, p, err := net.SplitHostPort(a)
	if err != nil {
		return a, 0
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return h, 0
	}
	return h, int32(n)
}
