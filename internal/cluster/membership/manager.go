package membership

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Broker is what the manager needs of the broker. *broker.Broker implements it.
type Broker interface {
	ClusterID() [16]byte
	NodeID() record.NodeID
	// RequireLevel logs a feature level on a node that is in no cluster.
	RequireLevel(level uint32, done func(error))
	// Shards returns the data shards.
	Shards() []record.ShardID
	// Remote reports whether this node serves a shard's clients without a replica of its own.
	Remote(id record.ShardID) bool
	// AddReplica and DropReplica change this node's replicas; Replicas lists them.
	AddReplica(id record.ShardID, revision uint32, founders []record.NodeID, done func(error))
	DropReplica(id record.ShardID, revision uint32, done func(error))
	Replicas() []broker.ReplicaInfo
	// TakeWork returns the work since its last call, WidestTopics the topics to spread, and PartitionName
	// names a partition.
	TakeWork() map[record.ShardID]*shard.Work
	WidestTopics() []map[record.ShardID]int
	PartitionName(id record.PartitionID) (t *shard.Topic, number int32)
	// ReadBarrier waits for a group's commits, also without a replica.
	ReadBarrier(id record.ShardID, done func(error))
	// Connect sets the transport to other nodes' brokers. Linked reports connection
	// changes, Stalled reports gaps, and Received delivers their messages.
	Connect(l broker.Links, incarnation uint64)
	Linked(node record.NodeID, session uint64)
	Stalled(node record.NodeID)
	Received(from record.NodeID, body []byte) error
	// MarkFirstStart follows Connect in the first process of a node that has joined.
	MarkFirstStart()
	// Survey describes this node's replica of a group, and RecoverGroup makes it the only one.
	Survey(id record.ShardID, done func(broker.Survivor, error))
	RecoverGroup(cmd *member.Recover, done func(error))
	// HandOver transfers the leadership of a group to another node.
	HandOver(id record.ShardID, to record.NodeID, done func(error))
	Health() shard.Health
	// SetFullNodes names the nodes that are full, or have replicas that are behind because they were.
	SetFullNodes(nodes []record.NodeID)
	// SetForwarding says whether the node passes writes on to the other nodes although it lacks memory.
	SetForwarding(forwards bool)
	// SetAlarmedNodes names the other nodes that have a memory alarm.
	SetAlarmedNodes(nodes []record.NodeID)
	// SetSheddingNodes names the other nodes that are unfit to serve.
	SetSheddingNodes(nodes []record.NodeID)
	// BucketUnreachable reports whether this node cannot upload to the cluster's object storage.
	BucketUnreachable() bool
}

// Metadata is what the manager needs of the metadata group. *metadata.Metadata implements it.
type Metadata interface {
	// Controller returns the metadata group's leader, 0 if none is known.
	Controller() record.NodeID
	// WatchMembers returns the members, and a channel that is closed when they change.
	WatchMembers() (*member.Snapshot, <-chan struct{})
	// ChangeMembers proposes a command; this node must lead the metadata group.
	ChangeMembers(cmd member.Command, done func(member.Result, error))
	// EndIncarnation deletes the resources tied to another node's process.
	EndIncarnation(node record.NodeID, done func(error))
	// CutOff reports whether this node has lost contact with the majority.
	CutOff() bool
}

// Options holds a Manager's dependencies.
type Options struct {
	Folder *Folder
	Data   DataFormat
	// Clock is the clock of the host and the broker, which the manager keeps at cluster time.
	Clock *Clock
	// Addresses are the configured peer addresses. Invite can override them.
	Addresses Addresses
	// Info returns the node's description, given its address for peers.
	Info func(peers string) member.Info
	// Version is the version of this program.
	Version string
	Logger  *slog.Logger
	// Secret admits any node that knows it. If it is empty, joining needs an invitation.
	Secret []byte
	// Calls is connected to the other nodes.
	Calls *Calls
	// UpgradeAfter is how long all nodes must have run a newer version before the feature
	// level is raised to that version's, in a cluster or on a standalone node.
	UpgradeAfter time.Duration
	// RepairAfter is how long a node may be silent before its replicas are replaced.
	// Manual turns balancing off, and allows Move. The metadata leader's values apply.
	RepairAfter time.Duration
	Manual      bool
	// Load may be zero, which means the defaults.
	Load LoadRules
	// SecretsKey returns the key that encrypts access keys, to be sent to a joining node, or
	// nil if there is none. It is called only after Attach. The field may be nil.
	SecretsKey func() []byte
	// Backup returns the node's backup. It is called only after Attach. The field may be nil.
	Backup func() Backup
	// Store tells whether the node needs a rebuild. It may be nil.
	Store CheckedStore
	// Fatal ends the process: the node is no longer a member, or must not continue.
	Fatal func(error)
}

// Manager runs a node as a member of its cluster. Its methods may be called from any
// goroutine once Attach has returned. It implements replica.Transport.
type Manager struct {
	Peers
	o   Options
	env *Environment // the folder's

	nonce uint64 // identifies this start; 0 if it is not to be logged
	// Set by Attach.
	host     *replica.Host
	broker   Broker
	metadata Metadata
	open     atomic.Bool

	folder    sync.Mutex // guards m.o.Folder and m.listening
	listening bool
	mayFound  chan struct{} // holds a token unless a call of Found is under way
	serving   sync.WaitGroup
	wake      chan struct{}
	asks      asks
	reports   reports
	watch     watch
	own       selfJudgement
	clocks    clocks
	waitsFor  atomicptr.Pointer[string] // see NoteWaiting
	// finishing and raisingToOldest count the calls of raise under way, for this program's level and for member.OldestLevel.
	finishing, raisingToOldest atomic.Int32
	// readReplicas has the followers to which consumers were sent.
	readReplicas readReplicas
	// recovering holds the shards that continueRecoveries is working on.
	recovering sync.Map
	// creatingAt is when a step last saw a shard that was being created, or nil.
	creatingAt atomicptr.Pointer[time.Time]
	// diverged is Folder.DivergedNodes, for readers that must not wait for the folder.
	diverged atomicptr.Pointer[[]record.NodeID]

	// Only Run's goroutine uses the fields below.
	peerAddresses map[record.NodeID]string // the addresses last passed to Peers.Know
	peerIDs       []record.NodeID          // its keys, ascending
	followed      *member.Snapshot         // the members from which both were derived
	started       bool                     // the Start command has been issued
	starting      atomic.Bool
	planning      atomic.Bool
	confirming    atomic.Bool // the ReadIndex of place is under way
	loggingPlaced atomic.Bool
	changing      sync.Map // record.ShardID: its replica is being created or dropped
	unchanged     sync.Map // record.ShardID: the last attempt at that has failed
	draining      atomic.Bool
	placing       sync.Map // record.ShardID: a placement step or hand-over is under way
	settled       sync.Map // record.ShardID: the placement that was carried out
	refused       sync.Map // record.ShardID: when a hand-over failed
	ready         atomic.Bool
	// greet is set when a connection opens or closes, so that the next report is sent at once.
	greet  atomic.Bool
	absent map[record.NodeID]*absence
	// lingering has the retired nodes whose connections are still open, and since when.
	lingering map[record.NodeID]time.Time
	// sizes describes this node's replicas, as of measured.
	sizes    []broker.ReplicaInfo
	measured time.Time
	// meters measure the shards that this node leads, and were last updated at sampled.
	meters  map[record.ShardID]*meter
	sampled time.Time
	// examined is when the status was last searched for findings.
	examined time.Time
	// retiring is the node's own Retiring, as last logged.
	retiring bool
	// formatFailed is set while the data format cannot be raised, so that the failure is logged
	// only once.
	formatFailed bool
	// triedRebuild is when the node last checked whether it has room for a rebuild.
	triedRebuild time.Time
	// The latest configuration warning, divergence advice and split advice; see logFindings.
	warning, advice, split finding
	// waitsToRaise is the latest reason why the level has not reached member.OldestLevel.
	waitsToRaise finding
	// began is when the process started.
	began time.Time
}

// New returns a manager. The caller must call Attach before using it.
func New(o Options) *Manager {
	m := &Manager{
		o:             o,
		env:           o.Folder.env,
		wake:          make(chan struct{}, 1),
		mayFound:      make(chan struct{}, 1),
		peerAddresses: map[record.NodeID]string{},
	}
	m.mayFound <- struct{}{}
	m.absent, m.began = map[record.NodeID]*absence{}, m.env.Now()
	m.own.window, m.reports.past = fitness.NewWindow(), map[record.NodeID]*past{}
	m.lingering = map[record.NodeID]time.Time{}
	m.asks.waiting = map[uint64]*future[answer]{}
	m.reports.env, m.reports.of, m.reports.inSync = m.env, map[record.NodeID]*report{}, inSync{}
	m.reports.ledAt, m.reports.measured = map[record.ShardID]time.Time{}, map[record.ShardID]measured{}
	m.meters, m.o.Load = map[record.ShardID]*meter{}, cmp.Or(o.Load, defaultLoadRules)
	m.Peers = m.env.NewPeers(transport.Options{
		Logger: o.Logger, Host: hostOf{m}, Worker: m, Gate: m, Members: m.members, Level: m.env.Level, Secret: o.Secret,
		Refused: m.turnAway, Seeds: o.Addresses.Seeds, Clock: o.Clock,
	})
	atomicptr.Store(&m.diverged, new(o.Folder.DivergedNodes))
	surveyService.Handle(o.Calls, m.serveSurvey)
	recoverService.Handle(o.Calls, m.serveRecovery)
	atomicptr.Store(&o.Calls.manager, m)
	return m
}

// TurnedAway reports that the cluster no longer accepts this node as a member.
type TurnedAway struct {
	Err error
	// Planned means that the node has followed its own retirement, so its end is no failure.
	Planned bool
}

func (e *TurnedAway) Error() string { return "the cluster has turned this node away: " + e.Err.Error() }
func (e *TurnedAway) Unwrap() error { return e.Err }

// hostOf forwards messages to the replica.Host once Attach has set it.
type hostOf struct{ m *Manager }

func (h hostOf) Receive(from record.NodeID, m replica.Message) {
	if h.m.open.Load() {
		h.m.host.Receive(from, m)
	}
}

func (h hostOf) Unreachable(node record.NodeID) {
	if h.m.open.Load() {
		h.m.host.Unreachable(node)
	}
}

// nobody is the empty member list that is used before Attach is called.
var nobody = member.New().Snapshot()

func (m *Manager) members() *member.Snapshot {
	if !m.open.Load() {
		return nobody
	}
	s, _ := m.metadata.WatchMembers()
	return s
}

// Begin durably increments a member's start counter. Call it before Attach.
func (m *Manager) Begin() (err error) {
	if m.o.Folder.Diverged {
		return &TurnedAway{Err: replica.ErrDiverged}
	}
	if m.o.Folder.Outdated {
		return &TurnedAway{Err: replica.ErrRolledBack}
	}
	if m.o.Folder.Starts > 0 || len(m.o.Folder.Shards) == 0 { // a restart, not a newcomer
		m.own.unsettle = true
	}
	m.nonce, err = m.o.Folder.start()
	return err
}

// Listening reports whether the node listens for peers.
func (m *Manager) Listening() bool {
	m.folder.Lock()
	defer m.folder.Unlock()
	return m.listening
}

// Attach sets the node's host and broker. If the node is a member, it then connects to
// the other nodes and listens for them on l.
func (m *Manager) Attach(h *replica.Host, b Broker, meta Metadata, l net.Listener) error {
	m.host, m.broker, m.metadata = h, b, meta
	m.attachClock()
	m.open.Store(true)
	f := m.o.Folder
	if !f.Member() {
		return nil
	}
	self := f.self(m.nonce)
	self.Recovered = h.Recovered()
	if err := m.Become(self); err != nil {
		return err
	}
	b.Connect(m, f.Starts+1)
	if f.Starts == 1 && len(f.Shards) > 0 { // a founder has run before its first counted start
		b.MarkFirstStart()
	}
	m.Know(f.Nodes)
	if len(f.Abandoned) > 0 {
		m.WatchAbandoned(f.Abandoned)
	}
	m.serve(l)
	return nil
}

// serve accepts other nodes on l. The caller holds m.folder, or the folder is not shared yet.
func (m *Manager) serve(l net.Listener) {
	if l == nil {
		return // already listening
	}
	m.listening = true
	m.goServing(func() {
		if err := m.Serve(l); err != nil {
			m.o.Fatal(err)
		}
	})
}

// goServing starts a task that Run waits for before it returns.
func (m *Manager) goServing(task func()) {
	m.serving.Add(1)
	m.env.Go(func() {
		defer m.serving.Done()
		task()
	})
}

// Run performs a member's periodic tasks until ctx is done. A standalone node only finishes
// its upgrade, and waits for an invitation.
func (m *Manager) Run(ctx context.Context) {
	m.goServing(func() { m.keepTime(ctx) })
	for ctx.Err() == nil {
		members, changed := m.metadata.WatchMembers()
		switch {
		case m.isMember():
			m.step(ctx, members)
			rest := m.rest()
			if rest > 0 {
				m.env.sleep(ctx, rest)
			}
			m.env.sleep(ctx, stepEvery-rest, changed, m.wake)
		case members.FeatureLevel() < m.env.Level:
			m.env.sleep(ctx, m.finishUpgradeWhenDue(ctx, members), changed, m.wake)
		default:
			m.env.Wait(ctx, changed, m.wake)
		}
	}
	m.Close()
	m.serving.Wait()
}

// rest returns the least time between two steps. In a large cluster the members change many times a
// second during a repair, and each step may send a report to every node.
func (m *Manager) rest() time.Duration {
	return min(time.Duration(max(len(m.peerIDs)-promptPeers, 0))*restPerPeer, stepEvery)
}

func (m *Manager) isMember() bool {
	m.folder.Lock()
	defer m.folder.Unlock()
	return m.o.Folder.Member()
}

// step runs one round of the periodic tasks.
func (m *Manager) step(ctx context.Context, s *member.Snapshot) {
	m.follow(s)
	m.disconnectRetired()
	m.start(ctx)
	m.foundAgain(ctx)
	if !s.Founded() {
		return
	}
	if n := s.Node(m.broker.NodeID()); n != nil && n.Retired && !fault.On(fault.WelcomeRetired) {
		m.turnAway(transport.ErrRetired)
		return
	}
	m.logRetiring(s)
	m.noteCreation(s)
	m.followUpgrade(s)
	m.report(s)
	if s.BelowOldestLevel() {
		m.raiseToOldest(ctx, s)
		return
	}
	m.watchNodes(s)
	m.watchDisks(s)
	m.watchVerdicts()
	if s.Size() <= member.Replicas || m.env.since(m.examined) >= reportEvery {
		status := m.status(s)
		m.logFindings(&status)
		m.rememberDiverged(&status, s)
		m.examined = m.env.Now()
	}
	if m.metadata.Controller() == m.broker.NodeID() {
		m.plan(ctx, s)
		m.endIncarnations()
		m.finishUpgradeWhenDue(ctx, s)
	} else {
		clear(m.absent)
	}
	m.place(ctx, s)
	m.continueRecoveries(ctx, s)
	m.lead(s)
	m.recallReaders(s)
	m.stopIfUnusable()
}

// follow tracks the other nodes' addresses and saves them for the next start, when the
// node must find its peers before it can read the log.
func (m *Manager) follow(s *member.Snapshot) {
	if s == m.followed {
		return
	}
	m.followed = s
	now := map[record.NodeID]string{}
	for _, n := range s.Nodes() {
		if n.ID != m.broker.NodeID() {
			now[n.ID] = n.Peers
		}
	}
	if len(now) == 0 || maps.Equal(now, m.peerAddresses) {
		return
	}
	// Pass on only the addresses that have changed in the log. For the others, an address from
	// the node's hello or from a search of the seeds may be newer.
	known := maps.Clone(now)
	maps.DeleteFunc(known, func(id record.NodeID, address string) bool { return m.peerAddresses[id] == address })
	for id := range m.peerAddresses {
		if now[id] == "" {
			m.lingering[id] = m.env.Now()
		}
	}
	m.Know(known)
	m.peerAddresses, m.peerIDs = now, slices.Sorted(maps.Keys(now))
	m.folder.Lock()
	defer m.folder.Unlock()
	if !maps.Equal(m.o.Folder.Nodes, now) {
		m.o.Folder.Nodes = now
		if err := m.o.Folder.save(); err != nil {
			m.o.Logger.Warn("cannot save the addresses of the other nodes", "error", err)
		}
	}
}

// disconnectRetired closes the connections of the nodes that have left the cluster. A live
// node stops when it applies its retirement, and first gets lingerTime to deliver its last messages of Redis channels.
func (m *Manager) disconnectRetired() {
	for _, id := range slices.Sorted(maps.Keys(m.lingering)) {
		if m.reports.get(id) == nil || m.env.since(m.lingering[id]) >= lingerTime {
			m.Know(map[record.NodeID]string{id: ""})
			delete(m.lingering, id)
		}
	}
}

// info returns the node's description of itself.
func (m *Manager) info() member.Info {
	m.folder.Lock()
	defer m.folder.Unlock()
	return m.o.Folder.info(m.o.Info)
}

// start logs this start of the node, retrying until it is applied or rejected.
func (m *Manager) start(ctx context.Context) {
	if m.nonce == 0 || m.started || m.starting.Swap(true) {
		return
	}
	m.started = true
	m.env.Go(func() {
		defer m.starting.Store(false)
		m.folder.Lock()
		cmd := &member.Start{Node: m.o.Folder.Node, Count: m.o.Folder.Starts, Nonce: m.nonce}
		m.folder.Unlock()
		cmd.Info = m.info()
		for ctx.Err() == nil {
			_, err := m.command(ctx, cmd)
			switch {
			case err == nil:
				return
			case errors.Is(err, member.ErrOldFolder), errors.Is(err, member.ErrRetired), errors.Is(err, member.ErrUnknownNode):
				m.turnAway(err)
				return
			}
			m.o.Logger.Debug("the log has not heard of this start yet", "reason", err)
			m.env.sleep(ctx, retryDelay)
		}
	})
}
