package sim

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	sqlstore "github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// node is a machine: its disk outlives the processes that run on it.
type node struct {
	resumed time.Duration // when its latest pause ended

	w    *world
	id   record.NodeID
	disk *disk
	skew time.Duration // wall clock offset
	// sqlStore is the local store of SQL state, nil before its first use.
	sqlStore *sqlstore.MemoryDatabase
	*process

	down   bool
	lost   string // why the node can never start again; "" if it can
	paused bool
	// If cutOpening is k > 0, the power is cut at the k-th disk operation of the next start.
	cutOpening int
	// If badOpening is k > 0, the k-th read of the next start fails.
	badOpening int
	// If node.votes is set, the node's power is cut right after its next vote.
	votes bool
	slow  time.Duration // added to every sync
	// mayFail is set if disk errors were injected since the node started. node.damaged is set
	// if bits on its disk were flipped.
	mayFail, damaged bool
	lazy             bool // the node neither rewrites nor compacts until it finds damage
	touched          bool
	incarnations     int
	// n.acknowledged is the latest term in which the node acknowledged entries of the metadata
	// group. The field n.rolledBack is set if the node's disk is an old copy.
	acknowledged record.Term
	rolledBack   bool
	// n.diverged is set if the node has committed entries that the majority has lost.
	diverged bool
	// node.joins lists the data shards if the node joined with an empty disk. It is nil for a
	// founding member.
	joins    []record.ShardID
	listened bool // see the method listens
	// revision counts how often a node of this id has left and returned without its data.
	revision uint32
	// n.stalled is the time until which connections to the node deliver nothing.
	stalled time.Duration
	// deafTo lists the groups whose Raft messages do not reach the node.
	deafTo []record.ShardID
}

// process is one run of the server on a node, from a start to a crash.
type process struct {
	n           *node
	store       *store.Store
	host        *replica.Host
	broker      *broker.Broker
	incarnation int
	// jobs is nil unless the run has jobs. Its worker starts no work before workerStalled.
	jobs          *job.Runtime
	workerStalled time.Duration
	// backup is nil unless the run has object storage. Of the coroutines, only running is not asleep.
	backup     *backup.Backup
	coroutines []*coroutine
	running    *coroutine
	// p.dead is set once the power was cut during a disk operation; whatever the process does
	// afterwards is ignored. p.left is the disk as of that moment.
	dead bool
	left *disk
	// p.ended is set once the process has closed its store.
	ended bool
	// p.failed is the fatal error that the host reported.
	failed   error
	flushing bool
	working  bool
	// While the node is paused, p.deferred queues its timers and client requests, and p.arrived
	// queues messages from other nodes.
	deferred, arrived []func()
	calls             []*call
}

// start starts a process on the node's disk.
func (n *node) start() error {
	n.incarnations++
	p := &process{n: n, incarnation: n.incarnations}
	n.process, n.down, n.paused, n.slow, n.mayFail = p, false, false, 0, false
	switch {
	case n.w.variant.cutEvery > 0 && !n.w.healed:
		n.cutAt(n.w.variant.cutEvery, opSync)
	case n.cutOpening > 0:
		n.cutAt(n.cutOpening, opWrite)
		n.cutOpening = 0
	case n.badOpening > 0:
		n.failOpening(n.badOpening)
		n.badOpening = 0
	}
	logger := slog.New(slog.DiscardHandler)
	if n.w.o.Trace != nil {
		logger = slog.New(slog.NewTextHandler(logs{n}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	o := &n.w.o
	ck := nodeClock{n.w.clock, n, p}
	var err error
	p.store, err = store.Open(n.storeOptions(ck, logger))
	if err != nil {
		n.down = true
		return fmt.Errorf("node %d does not open: %w", n.id, err)
	}
	if err := n.bootstrap(); err != nil {
		n.down = true
		return fmt.Errorf("node %d does not open: %w", n.id, errors.Join(err, p.store.Close()))
	}
	p.store.SetCache(n.w.o.Cache)
	p.host = replica.New(replica.Options{
		Node: n.id, Store: p.store, Transport: transport{p}, Clock: ck, Loops: 1, Logger: logger,
		KeepLog: o.KeepLog, KeepLogForSlow: 4 * o.KeepLog, EntryBytes: 8 << 10, GroupBytes: o.GroupBytes,
		Fatal: func(err error) { p.failed = err },
	})
	p.host.AllowHistories(func() bool { return o.Histories })
	bo := broker.Options{
		Node: n.id, Nodes: n.w.members(), Store: p.store, Host: p.host, Clock: ck, Rand: n.w.seeded(), Logger: logger,
		Shards: o.Shards, Joins: n.joins, Background: func(f func()) { f() }, Observer: dispatches{&n.w.queues},
	}
	p.useBucket(&bo)
	if p.broker, err = broker.Open(bo); err != nil {
		n.down = true
		return fmt.Errorf("node %d does not open: %w", n.id, errors.Join(err, p.store.Close()))
	}
	p.broker.Connect(p, uint64(n.incarnations))
	p.startBackup(ck, logger)
	if o.Jobs {
		p.startJobs(ck, logger)
	}
	n.connectAll()
	n.w.note("node %d starts, incarnation %d", n.id, n.incarnations)
	n.touch()
	return nil
}

func (n *node) storeOptions(ck clock.Clock, logger *slog.Logger) store.Options {
	o := &n.w.o
	so := store.Options{
		FS: n.disk, Dir: "data", WALFileSize: o.WALFile, TailBytes: o.Tail, CheckpointBytes: o.Checkpoint,
		Rewriting: store.Rewriting{MinFiles: 2, MaxFiles: 4, OwnFile: 32 << 10, MaxDebt: 64 << 20},
		Salt:      n.w.seeded(), Clock: ck, Logger: logger, Replicated: replica.Replicated,
	}
	switch v := &n.w.variant; {
	case o.Crowded:
		so.FS = crowdedDisk{n.disk}
	case v.folder != "":
		so.FS, so.Dir = osfs.New(), v.folder
	case v.direct:
		so.FS = crashfs.Direct{FS: n.disk}
	}
	if v := &n.w.variant; v.rewriting != (store.Rewriting{}) {
		so.Rewriting = v.rewriting
	}
	return so
}

// logs writes a node's log output to the trace.
type logs struct{ n *node }

func (l logs) Write(p []byte) (int, error) {
	fmt.Fprintf(l.n.w.o.Trace, "             node %d: %s", l.n.id, p)
	return len(p), nil
}

var _ io.Writer = logs{}

// touch schedules the node to be stepped.
func (n *node) touch() {
	if !n.touched && !n.down {
		n.touched = true
		n.w.touched = append(n.w.touched, n)
	}
}

// maxSteps bounds a node's steps at one instant, to detect livelock.
const maxSteps = 100_000

// work runs all of the node's immediate work; work that takes time is scheduled as an event.
func (n *node) work() {
	if n.down || n.paused {
		return
	}
	p := n.process
	for steps := 0; !p.dead && p.host.Step(0); steps++ {
		if steps > maxSteps {
			n.w.fail("node %d does not come to rest", n.id)
			return
		}
	}
	if !p.dead {
		select {
		case <-p.store.Ready():
			p.flushLater()
		default:
		}
		if !p.working && p.host.Working() {
			p.working = true
			p.later(upTo(n.w.disks, 4*n.w.o.SyncTime), func() {
				p.working = false
				p.host.StepWork()
			})
		}
	}
	n.handleFailure()
}

// handleFailure crashes a node that has lost power or reported a fatal error.
func (n *node) handleFailure() {
	p := n.process
	switch {
	case n.down:
	case p.dead:
		n.crash(p.left)
	case n.stoppedAsDiverged():
		n.w.replace(n, p.failed.Error())
	case p.failed != nil && !n.mayFail:
		n.w.fail("node %d failed without a reason: %v", n.id, p.failed)
	case p.failed != nil:
		n.w.note("node %d has failed: %v", n.id, p.failed)
		n.crash(n.disk.crash(n.w.disks.Uint64(), n.w.o.Survival))
		n.w.after(upTo(n.w.disks, 3*time.Second), n.restart)
	}
}

// flushLater runs a group commit after the disk's latency.
func (p *process) flushLater() {
	if p.flushing {
		return
	}
	p.flushing = true
	p.later(upTo(p.n.w.disks, p.n.w.o.SyncTime)+p.n.slow, func() {
		p.flushing = false
		if p.store.Flush() {
			p.flushLater()
		}
	})
}

// later runs f after d, unless the process has ended. A paused process runs it on resuming.
func (p *process) later(d time.Duration, f func()) {
	p.n.w.after(d, func() { p.run(f) })
}

func (p *process) run(f func()) {
	switch n := p.n; {
	case p.over():
	case n.paused:
		p.deferred = append(p.deferred, f)
	default:
		f()
		n.touch()
	}
}

func (p *process) over() bool { return p.dead || p.n.process != p || p.n.down }

// crash ends the process and replaces the node's disk with the given post-crash disk.
func (n *node) crash(left *disk) {
	if n.down {
		return
	}
	n.w.note("node %d is down", n.id)
	n.w.disturb(proxyTimeout)
	n.close()
	n.disk = left
	n.w.cover.Crashes++
	for _, c := range n.calls {
		n.w.after(upTo(n.w.clients, 10*time.Millisecond), c.lose)
	}
}

// close ends the process; anything that it does while closing has no effect.
func (n *node) close() {
	if n.down || n.process == nil || n.host == nil {
		return
	}
	n.down, n.dead = true, true
	n.disk.before = nil
	n.w.cover.collect(n.process)
	_ = n.end() // the next start checks the crashed disk
	n.disk.wipe()
}

// end closes the process's host and store, once.
func (p *process) end() error {
	if p.ended {
		return nil
	}
	p.ended = true
	if p.stopCoroutines(); p.backup != nil {
		p.backup.Close()
	}
	p.host.Close()
	return p.store.Close()
}

// stop shuts the process down cleanly.
func (n *node) stop() {
	n.w.note("node %d is told to stop", n.id)
	if err := n.end(); err != nil && !n.mayFail {
		n.w.fail("node %d does not stop: %v", n.id, err)
	}
	n.crash(n.disk.killed())
}

// powerOff cuts the power.
func (n *node) powerOff() {
	if !n.down {
		n.crash(n.disk.crash(n.w.disks.Uint64(), n.w.o.Survival))
	}
}

func (n *node) restart() {
	if !n.down || n.lost != "" {
		return
	}
	err := n.start()
	switch {
	case err == nil:
		n.admit()
	case n.disk.capacity > 0 && errors.Is(err, syscall.ENOSPC):
		n.w.note("node %d needs room to start: %v", n.id, err)
		n.w.after(time.Second, n.restart)
	case n.mayFail && errors.Is(err, syscall.EIO):
		n.w.note("node %d cannot read its disk: %v", n.id, err)
		n.disk.before = nil
		n.w.after(time.Second, n.restart)
	case n.damaged && store.IsDamage(err):
		n.lost = err.Error()
		n.w.note("node %d refuses its damaged disk: %v", n.id, err)
		n.w.replace(n, "its disk is damaged")
	default:
		n.w.fail("%v", err)
	}
}

// resume resumes a paused node.
func (n *node) resume() {
	if !n.paused {
		return
	}
	n.w.note("node %d goes on", n.id)
	n.paused, n.resumed = false, n.w.clock.Mono()
	// A resumed process reads its sockets in any order, so randomly run either peer messages or
	// other events first.
	fs := slices.Concat(n.deferred, n.arrived)
	if n.w.net.IntN(2) == 0 {
		fs = slices.Concat(n.arrived, n.deferred)
	}
	n.deferred, n.arrived = nil, nil
	for _, f := range fs {
		n.run(f)
	}
	n.touch()
}

// nodeClock is the world's time as a node sees it.
type nodeClock struct {
	*clock.Virtual
	n *node
	p *process
}

func (k nodeClock) Now() time.Time { return k.Virtual.Now().Add(k.n.skew) }

func (k nodeClock) AfterFunc(d time.Duration, f func()) clock.Timer {
	return k.Virtual.AfterFunc(d, func() { k.p.run(f) })
}

// transport is the network as a node sees it.
type transport struct{ p *process }

func (t transport) Send(to record.NodeID, m replica.Message) {
	n := t.p.n
	w := n.w
	if t.p.over() {
		return
	}
	if m.Raft != nil {
		w.elections.sent(n, m.Group, m.Raft)
		n.promised(&m)
	}
	if m.Snapshot != nil && m.Snapshot.Kind == replica.SendPages && m.Snapshot.Last {
		w.cover.Snapshots++
	}
	if m.Snapshot != nil && m.Snapshot.Kind == replica.SendData {
		id := m.Snapshot.Range.Partition
		logStart, _, _ := t.p.store.Bounds(id) // 0 for a partition that is gone
		if t.p.store.LocalStart(id) > 0 {      // the store's bounds also leave out evicted records
			if p := t.p.partition(id); p != nil {
				logStart = p.LogStartOffset()
			}
		}
		w.servedLogStarts[id] = max(w.servedLogStarts[id], logStart)
	}
	copies := 1
	if !w.healed && w.net.Float64() < w.o.Duplicate {
		copies = 2
	}
	for range copies {
		if w.cut[[2]record.NodeID{n.id, to}] || w.net.Float64() < w.loss {
			w.cover.Lost++
			continue
		}
		arriving := received(m)
		w.cover.Messages++
		delay := upTo(w.net, w.o.NetDelay)
		if !w.healed && w.net.Float64() < lateFraction {
			delay = upTo(w.net, maxLateness)
		}
		w.after(delay, func() {
			if dst := w.node(to); dst != nil && !dst.down && !slices.Contains(dst.deafTo, arriving.Group) {
				dst.receive(n.id, arriving)
			}
		})
	}
}

// received returns the message to hand to the receiver. Raft modifies the messages that it
// forwards, so rare message types are copied. The frequent types are immutable and are shared.
func received(m replica.Message) replica.Message {
	switch m.Raft.GetType() {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp:
	default:
		m.Raft = proto.CloneOf(m.Raft)
	}
	return m
}

// A fraction lateFraction of messages between nodes arrives up to maxLateness late, when the
// receiver no longer expects them and the sender may have restarted.
const (
	lateFraction = 0.002
	maxLateness  = 15 * time.Second
)

// receive takes a message off the network.
func (n *node) receive(from record.NodeID, m replica.Message) {
	if n.paused {
		n.arrived = append(n.arrived, func() { n.receive(from, m) })
		return
	}
	n.host.Receive(from, m)
	n.touch()
}

func (w *world) node(id record.NodeID) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// maxReplacements is how many nodes may ever join a cluster.
const maxReplacements = 16

// members lists all current and future nodes, because the simulated brokers cannot learn of new
// ones.
func (w *world) members() []broker.Node {
	all := make([]broker.Node, len(w.nodes)+maxReplacements)
	for i := range all {
		all[i].ID = record.NodeID(i + 1)
	}
	return all
}
