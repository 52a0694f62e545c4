// Package server builds a node from the lower layers and runs it: the store, the Raft
// host, the broker, the protocols' listeners and the HTTP port. It owns their lifetimes, and
// stops them in the reverse order of starting.
package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
	"github.com/polylog-mq/polylog/internal/ops/tracing"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/kafka"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/security/oauth"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/sql"
	sqlstore "github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// Options says what to run.
type Options struct {
	Config  config.Config
	Version string
	// Manual has the pages that the HTTP port shows. Default: none.
	Manual fs.FS
	// FS holds the data folder. Default: the machine's.
	FS vfs.FS
	// Clock is the time source for all stored data. Default: the system's.
	Clock clock.Clock
	// Scheduler times the short waits for nodes and shards. Default: clock.Goroutines.
	Scheduler clock.Scheduler
	// Logger receives the server's log. Default: discard.
	Logger *slog.Logger
	// LogQueue, if not nil, is the queue that Logger writes to. The server only reports its status.
	LogQueue *logqueue.Writer
	// Embedded says that the server runs inside another program, such as a test. It then
	// leaves the memory limit and the garbage collector alone, and refuses nothing for lack of
	// memory.
	Embedded bool
	// InitialLevel is the feature level of a single node that starts on an empty folder. Default: the
	// highest. A test can choose member.OldestLevel to get a folder as an upgrade finds it.
	InitialLevel uint32
	// Authorized is broker.Options.Authorized, for tests.
	Authorized func(access.Principal, access.Action)
	// Prepare, if not nil, is called once the broker and SQL work, and before any client is served.
	// Clients wait meanwhile. Its error ends the start.
	Prepare func(*Server) error
}

// Server is a running node, and implements ops.Node. All methods may be called from any goroutine.
type Server struct {
	opts    Options
	clock   *membership.Clock // also in opts.Clock
	timers  *closableClock    // below s.clock; nil unless the server is embedded
	log     *slog.Logger
	rack    string // the node's, or ""; see findRack
	started time.Time
	state   atomic.Int32
	failure chan error // the first fatal error
	memory  *watermark
	changed sync.Map // settings changed by Set, by key
	// rebuilding says what a damaged node is waiting for. It is nil unless the node is being
	// rebuilt.
	rebuilding atomic.Pointer[string]
	// restoring describes the restore in progress, and is nil if there is none. restored is set if
	// this start has restored the data folder.
	restoring atomic.Pointer[string]
	restored  bool
	// unresolved says for which name a pod is waiting, and is nil otherwise.
	unresolved atomic.Pointer[string]
	// inspecting is set if the data folder was restored with restore.mode inspect.
	inspecting bool

	listeners []listener
	shedder   *listen.Shedder
	services  []runningService // written only while the server starts
	audit     *audit.Log
	auditFile *auditFile          // nil without log.audit-file
	oauth     kafka.TokenVerifier // nil without kafka.oauth-jwks
	openID    *oauth.OpenID       // nil without http.oidc-issuer

	store  *store.Store
	host   *replica.Host
	broker atomic.Pointer[broker.Broker] // nil until the data folder is open
	amqp   *amqp.Server
	keys   *accessKeys
	backup *backup.Backup
	http   *http.Server

	backupKey   []byte        // nil without backup.key-file
	damageFound chan struct{} // holds a value while damageFile needs saving

	tracer     *tracing.Tracer
	jobs       atomic.Pointer[job.Runtime] // nil until the node has started
	sql        atomic.Pointer[sql.Engine]  // likewise
	connectors atomic.Pointer[connectors]  // likewise
	jobMemory  job.MemoryLimits
	sqlMemory  *sqlstore.Memory
	sqlStore   sqlStore
	sqlTasks   *task.Kind
	mirrors    atomic.Pointer[mirror.Kind]
	shovels    *shovel.Shovels
	federation *federation.Links
	members    *membership.Manager
	calls      membership.Calls
	meter      ops.Meter
	monitor    ops.Monitor
	sampler    *ops.Sampler
	newSampler sync.Once
	operations ops.Operations
	searches   ops.Searches
	haltLinks  func(context.Context) // returns once shovels and federation have stopped, or ctx is done

	recentLog   *diagnostics.RecentLog
	diagnostics *diagnostics.Collector // set before the broker

	halt    context.CancelFunc // stops the background goroutines
	halted  context.Context    //nolint:containedctx // it ends with s.halt, and so lives as long as the server
	running sync.WaitGroup
	// haltLoops ends the goroutines of the host and the store, and waits for them.
	haltLoops func()
	stop      sync.Once
	stopErr   error
	begun     chan struct{} // closed when startup succeeds or fails
}

// Start opens the listeners, recovers the data folder, and returns once the node serves. An
// error that the operator can fix is a *Refusal. After an error all resources are released.
func Start(ctx context.Context, opts Options) (*Server, error) {
	if !opts.Embedded {
		osfs.RestrictNewFiles()
		limitMemoryOfContainer()
		pace(os.Getenv("GOGC"))
	}
	s := prepare(opts)
	if err := s.startOrClose(ctx); err != nil {
		return nil, err
	}
	if !opts.Embedded {
		unmapStartupPages()
	}
	return s, nil
}

// startOrClose starts the server and releases the requests that wait in Await.
func (s *Server) startOrClose(ctx context.Context) error {
	err := s.start(ctx)
	if err == nil {
		s.state.CompareAndSwap(int32(ops.Starting), int32(ops.Serving))
	}
	close(s.begun)
	if err != nil {
		s.closeBefore(time.After(stopTime))
		s.state.Store(int32(ops.Failed)) // this also stops the console's sampling
	}
	return err
}

// Await waits up to startTime for the server to serve, and returns an error if it does not. It
// does not wait for other nodes to be upgraded, since the request would take effect long after its client has given up.
func (s *Server) Await(ctx context.Context) error {
	if why := s.upgradeWaitsFor(); why != "" {
		return errors.New(why)
	}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	select {
	case <-s.begun:
	case <-ctx.Done():
	}
	if state := s.State(); state != ops.Serving {
		return fmt.Errorf("the server is %s", state)
	}
	return nil
}

// prepare returns a server that is not started yet.
func prepare(opts Options) *Server {
	if opts.FS == nil {
		opts.FS = osfs.New()
	}
	if opts.Clock == nil {
		opts.Clock = machineClock()
	}
	if opts.Scheduler == nil {
		opts.Scheduler = clock.Goroutines{}
	}
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	recentLog := new(diagnostics.RecentLog)
	opts.Logger = recentLog.Tee(opts.Logger)
	var timers *closableClock
	if opts.Embedded {
		timers = newClosableClock(opts.Clock)
		opts.Clock = timers
	}
	clusterTime := membership.NewClock(opts.Clock)
	opts.Clock = clusterTime
	s := &Server{
		opts:    opts,
		clock:   clusterTime,
		timers:  timers,
		log:     opts.Logger,
		started: time.Now(),
		shedder: listen.NewShedder(),
		failure: make(chan error, 1),
		begun:   make(chan struct{}),
	}
	s.halt, s.haltLoops, s.haltLinks = func() {}, func() {}, func(context.Context) {}
	s.meter.Now, s.damageFound = clusterTime.Now, make(chan struct{}, 1)
	s.memory = newWatermark(readKernelFile, s.giveBack, s.cached, s.log)
	s.memory.mapped = s.mapped
	s.recentLog = recentLog
	return s
}

func (s *Server) start(ctx context.Context) error {
	if err := s.memory.set(s.opts.Config.Memory.RefuseAbove); err != nil {
		return err
	}
	s.jobMemory = s.newJobMemory()
	if err := s.prepareLogins(); err != nil {
		return err
	}
	if err := s.findRack(ctx); err != nil {
		return err
	}
	defaultPorts := s.chooseDefaultPorts()
	if err := s.listen(ctx); err != nil {
		return err
	}
	s.serveHTTP()
	if err := s.rebuild(ctx); err != nil {
		return err
	}
	e, err := s.open(ctx, defaultPorts)
	if err != nil {
		return err
	}
	if err := s.awaitLevel(ctx); err != nil {
		return err
	}
	if err := s.awaitReplay(ctx); err != nil {
		return err
	}
	if err := s.awaitShards(ctx); err != nil {
		return err
	}
	if err := s.checkRestored(); err != nil {
		return err
	}
	s.checkRestoredTier(ctx)
	if e.founds {
		if err := s.members.Found(ctx, s.peerAddresses()); err != nil {
			return fmt.Errorf("creating the cluster of the seeds: %w", err)
		}
	}
	if err := s.awaitPodName(ctx); err != nil {
		return err
	}
	s.watchForRollback()
	s.prepareMirrors()
	if err := s.startProtocols(); err != nil {
		return err
	}
	s.runLinks()
	s.prepareSQL()
	s.prepareConnectors()
	s.runJobs()
	s.runSQL(s.Jobs())
	if s.opts.Prepare != nil {
		if err := s.opts.Prepare(s); err != nil {
			return err
		}
	}
	s.acceptClients()
	s.members.Ready()
	return nil
}

// dataDir returns the data folder's path, absolute if possible.
func (s *Server) dataDir() string {
	if dir, err := filepath.Abs(s.opts.Config.Data.Dir); err == nil {
		return dir
	}
	return s.opts.Config.Data.Dir
}

func (s *Server) storeOptions() store.Options {
	c := &s.opts.Config
	o := store.Options{
		FS: s.opts.FS, Dir: c.Data.Dir, Clock: s.opts.Clock, Logger: s.log,
		WarnBelow: uint64(c.Disk.WarnFree), FullBelow: uint64(c.Disk.RefuseFree),
		CompactionBytes: int64(c.Kafka.CompactionMemory), TailBytes: tailBytes(c.Memory.Cache),
		ScrubRate: int64(c.Disk.ScrubRate), ScrubInterval: c.Disk.ScrubInterval, Replicated: replica.Replicated,
		FoundDamage: s.noteDamage,
	}
	if _, inMemory := o.FS.(*vfs.MemFS); inMemory || s.opts.Embedded {
		o.WALFileSize = embeddedFile
	}
	o.OffHeap = !s.opts.Embedded
	if !s.opts.Embedded { // there the idle time belongs to the application
		o.IdleCPUTime = newIdleCPU(readKernelFile, runtime.NumCPU()).total
	}
	return o
}

// open recovers the data folder and starts the layers above the store.
func (s *Server) open(ctx context.Context, defaultPorts []*protocol) (*entry, error) {
	c := &s.opts.Config
	tiering, err := s.prepareBucket()
	if err != nil {
		return nil, err
	}
	st, err := store.Open(s.storeOptions())
	if err != nil {
		return nil, refuseData(c.Data.Dir, err)
	}
	s.store = st
	s.markDefaultPorts(defaultPorts) // now, because the folder is no longer new if a restore or a join fails
	if err := s.refuseUnfinishedRestore(); err != nil {
		return nil, err
	}
	s.recheckDamage()
	e, err := s.enter(ctx, st)
	if err != nil {
		return nil, err
	}
	if err := s.restore(ctx, tiering.Open); err != nil {
		return nil, err
	}
	tiering.ReadOnly = s.inspecting
	node := record.NodeID(1)
	meta, known := st.Meta() // by now also known after a join or a restore
	if known {
		node = meta.Node
	}
	s.host = replica.New(replica.Options{
		Node: node, Store: st, Transport: s.members, Clock: s.opts.Clock, Logger: s.log, Fatal: s.members.HostFailed,
		// The group's limit equals the broker's, so that the broker refuses an append before
		// its Raft group does. Only the broker's refusal can be retried in order.
		GroupBytes: broker.DefaultInFlight, MoveRate: int64(c.Cluster.MoveRate),
	})
	b, err := broker.Open(broker.Options{
		Budget: s.Budget(), Authorized: s.opts.Authorized, Scheduler: s.opts.Scheduler,
		Node: node, Nodes: []broker.Node{s.self(node)}, Store: st, Host: s.host, Clock: s.opts.Clock, Logger: s.log,
		Policy: access.Policy{Insecure: c.Insecure}, Shards: c.Data.Shards, Observer: s.observer(node),
		Memory: s.memory.now, DefaultPartitions: int32(c.Kafka.DefaultPartitions), AutoCreate: c.Kafka.AutoCreateTopics, Groups: s.groups(),
		ConsumerTimeout: c.AMQP.ConsumerTimeout, Joins: e.folder.Shards, Gateway: e.folder.Gateway, Sparse: e.folder.Sparse,
		Tiers: tiering, Cold: s.coldOptions(), Trash: metadata.TrashOptions{Retention: c.Trash.ChosenRetention()}, Level: s.opts.InitialLevel,
	})
	if err != nil {
		return nil, refuseData(c.Data.Dir, err)
	}
	if s.keys, err = openVault(s.opts.FS, c.Data.Dir, c.AWS.SecretsKey, b); err != nil {
		return nil, &Refusal{Setting: "aws.secrets-key", Err: err, Way: "name a file with 64 hexadecimal digits, or none"}
	}
	if err := s.openBackup(b, tiering.Open); err != nil {
		return nil, err
	}
	if err := s.members.Attach(s.host, b, b.Metadata, e.listener); err != nil {
		return nil, fmt.Errorf("becoming a member of the cluster: %w", err)
	}
	s.prepareDiagnostics(node)
	s.broker.Store(b)
	s.diagnostics.ServePeers()
	s.runLoops()
	s.runBackground()
	return e, nil
}

// runLoops starts the goroutines of the host and the store, which run until Server.haltLoops.
func (s *Server) runLoops() {
	ctx, halt := context.WithCancel(context.Background())
	var both sync.WaitGroup
	both.Go(func() { s.host.Run(ctx) })
	both.Go(func() {
		if err := s.store.Run(ctx); err != nil {
			s.fail(err)
		}
	})
	s.haltLoops = func() {
		halt()
		both.Wait()
	}
}

// runBackground starts the goroutines that run until Server.halt.
func (s *Server) runBackground() {
	c, st := &s.opts.Config, s.store
	ctx, halt := context.WithCancel(context.Background())
	s.halt, s.halted = halt, ctx
	context.AfterFunc(ctx, s.diagnostics.Stop)
	s.running.Go(func() { s.members.Run(ctx) })
	s.running.Go(func() { s.backup.Run(ctx) })
	s.running.Go(func() { s.watchDamage(ctx) })
	if s.tracer != nil {
		s.running.Go(func() { s.tracer.Run(ctx) })
	}
	if !s.opts.Embedded {
		s.running.Go(func() { s.memory.watch(ctx) })
		s.running.Go(func() { cacheOf(st, c.Memory.Cache, readKernelFile).watch(ctx) })
	}
}

func (s *Server) runLinks() {
	dialer := &link.Dialer{Server: s.amqp, FS: osfs.New(), Network: s.linkEgress(), Secrets: s.secrets()}
	s.shovels = shovel.New(shovel.Options{Broker: s.Broker(), Dialer: dialer, Logger: s.log})
	s.federation = federation.New(federation.Options{Broker: s.Broker(), Dialer: dialer, Logger: s.log})
	ctx, halt := context.WithCancel(context.Background())
	s.running.Go(func() { s.amqp.CloseOnLapse(ctx) })
	s.running.Go(func() { s.amqp.CloseOnRevocation(ctx) })
	s.running.Go(func() { s.deleteExpiredItems(ctx) })
	s.running.Go(func() { healthcollector.Watch(ctx, s) })
	ended := make(chan struct{})
	s.running.Go(func() {
		defer close(ended)
		if s.backup.AwaitResumed(ctx) != nil {
			return
		}
		var both sync.WaitGroup
		both.Go(func() { s.Broker().WhileController(ctx, s.shovels.Run) })
		both.Go(func() { s.Broker().WhileController(ctx, s.federation.Run) })
		both.Wait()
	})
	s.haltLinks = func(deadline context.Context) {
		halt()
		select {
		case <-ended:
		case <-deadline.Done():
		}
	}
}

// fail takes down the server: nothing more is acknowledged.
func (s *Server) fail(err error) {
	if errors.Is(err, transport.ErrLevel) {
		err = &Refusal{Setting: "data.dir", Err: err, Way: "start this node with the version that the others run"}
	} else if errors.Is(err, membership.ErrOlderNode) {
		err = &Refusal{Setting: "data.dir", Err: err, Way: waysToUpgrade(s.store.Format())}
	} else if errors.Is(err, transport.ErrRetired) || errors.Is(err, member.ErrRetired) {
		err = &Refusal{Setting: "data.dir", Err: err, Way: "the cluster no longer needs this folder; the machine can join again with an empty one"}
	} else if _, ok := errors.AsType[*membership.TurnedAway](err); ok {
		err = &Refusal{Setting: "data.dir", Err: err, Way: turnedAway}
	}
	s.state.Store(int32(ops.Failed))
	select {
	case s.failure <- err:
	default: // only the first error is kept
	}
}

// Wait returns nil when ctx is done, or the server's fatal error.
func (s *Server) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-s.failure:
		return err
	}
}

// Trusts reports whether an anonymous client has full access.
func (s *Server) Trusts(who access.Principal) bool {
	return access.Policy{Insecure: s.opts.Config.Insecure}.Trusts(s.applyRequireLogin(who))
}

// Logger returns the server's logger.
func (s *Server) Logger() *slog.Logger { return s.log }

// State returns the server's lifecycle state.
func (s *Server) State() ops.State { return ops.State(s.state.Load()) }

// Broker returns the broker, or nil until the data folder is open.
func (s *Server) Broker() *broker.Broker { return s.broker.Load() }

// Store returns the store. Like Broker, it returns nil until the data folder is open.
func (s *Server) Store() *store.Store {
	if s.Broker() == nil {
		return nil
	}
	return s.store
}

// Version returns the version that the server was built as.
func (s *Server) Version() string { return s.opts.Version }

// Shovels returns the shovels, or nil whenever AMQP returns nil.
func (s *Server) Shovels() *shovel.Shovels {
	if s.AMQP() == nil {
		return nil
	}
	return s.shovels
}

// Federation returns the federation links, or nil whenever AMQP returns nil.
func (s *Server) Federation() *federation.Links {
	if s.AMQP() == nil {
		return nil
	}
	return s.federation
}

// Started returns when the server was started.
func (s *Server) Started() time.Time { return s.started }
