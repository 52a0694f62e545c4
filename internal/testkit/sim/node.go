package sim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/protocol/redis"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	sqlstore "github.com/polylog-mq/polylog/internal/sql/store"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// node is a machine: its disk outlives the processes that run on it.
type node struct {
	pausedAt, resumed time.Duration // when its latest pause began and ended
	shedAt            time.Duration // when it was last seen to be unfit to serve

	w  *world
	id record.NodeID // 0 until the node has joined
	// address is where other nodes reach the machine. installed is the feature level of the program
	// that its next start runs.
	address   string
	installed uint32
	disk      *disk
	skew      time.Duration // wall clock offset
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
	// free, if set, gives the free space that the disk reports for its stored bytes; see quotaDisk.
	free atomic.Pointer[func(stored int64) int64]
	// mayFail is set if disk errors were injected since the node started. node.damaged is set
	// if bits on its disk were flipped.
	mayFail, damaged bool
	lazy             bool // the node neither rewrites nor compacts until it finds damage
	touched          bool
	// n.acknowledged is the latest term in which the node acknowledged entries of the metadata
	// group. The field n.rolledBack is set if the node's disk is an old copy.
	acknowledged record.Term
	rolledBack   bool
	// n.diverged is set if the node has committed entries that the majority has lost.
	diverged bool
	// joins is nil for a node that starts on its own. listened is set once the node has served clients.
	joins    *joining
	listened bool
	// gateway is set for a node that joins as one.
	gateway bool
	// promoted, if set, is called when the node first votes in a group.
	promoted func()
	// retired is set if the node was started after it had been replaced.
	retired bool
	// rack is where the machine stands, "" in a run without racks.
	rack string
	// retiring is set from the operator's request until its cancellation. mayLeave stays set, because
	// a request whose answer was lost may be logged late.
	retiring, mayLeave bool
	// held and format are the highest log indexes and data format that the disk was seen to have.
	held   map[record.ShardID]record.Index
	format uint32
	// n.stalled is the time until which connections to the node deliver nothing.
	stalled time.Duration
	// deafTo lists the groups whose Raft messages do not reach the node.
	deafTo []record.ShardID
	// These are lasting faults. A hung disk completes no sync, and a node that is keptDown does not restart.
	hung, lowOnMemory, keptDown bool
	links                       *badLinks
}

// process is one run of the server on a node, from a start to a crash.
type process struct {
	n       *node
	store   *store.Store
	logger  *slog.Logger
	level   uint32 // the highest feature level that the program supports
	folder  *membership.Folder
	members *membership.Manager
	time    *membership.Clock
	peers   *peers
	// host and broker are nil while the node is joining.
	host   *replica.Host
	broker *broker.Broker
	// seen is the node's members as the roster last saw them.
	seen *memberstate.Snapshot
	// viewed holds the highest high watermarks that the process has shown to a client.
	viewed map[record.PartitionID]record.Offset
	// verdict is the node's verdict on its fitness, as the trace last showed it.
	verdict fitness.Verdict
	// serving is set once the process takes clients.
	serving bool
	// replaying holds the host back, as if it took a while to apply the log after the checkpoint.
	replaying bool
	// metadataLate holds back the loop of the metadata group after a restart, while the other loops run.
	metadataLate bool
	// jobs is nil unless the run has jobs. Its worker starts no work before workerStalled.
	jobs          *job.Runtime
	workerStalled time.Duration
	connectors    *connect.Service // nil unless the run has connectors
	redis         *redis.Server    // nil unless the run has Redis transactions, and until the node serves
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
	// p.failed is the fatal error that the host or the manager reported.
	failed   error
	flushing bool
	working  bool
	// While the node is paused, p.deferred queues its timers and client requests, and p.arrived
	// queues messages from other nodes.
	deferred, arrived []func()
	calls             []*call
}

func (n *node) storeOptions(ck clock.Clock, logger *slog.Logger) store.Options {
	o := &n.w.o
	so := store.Options{
		FS: quotaDisk{n.disk, n, n.disk}, Dir: "data", WALFileSize: o.WALFile, TailBytes: o.Tail, CheckpointBytes: o.Checkpoint,
		Rewriting: store.Rewriting{MinFiles: 2, MaxFiles: 4, OwnFile: 32 << 10, MaxDebt: 64 << 20},
		Salt:      n.w.seeded(), Clock: ck, Logger: logger, Replicated: replica.Replicated,
	}
	switch v := &n.w.variant; {
	case o.Crowded:
		so.FS = quotaDisk{crowdedDisk{n.disk}, n, n.disk}
	case v.folder != "":
		so.FS, so.Dir = osfs.New(), v.folder
	case v.direct:
		so.FS = crashfs.Direct{FS: n.disk}
	}
	if o.Overlap && n.w.variant.folder == "" {
		so.FS = overlappingDisk{crashfs.NewOverlapping(crashfs.Direct{FS: so.FS}, rand.New(rand.NewPCG(n.w.disks.Uint64(), 0))), n.disk}
	}
	if v := &n.w.variant; v.rewriting != (store.Rewriting{}) {
		so.Rewriting = v.rewriting
	}
	return so
}

// overlappingDisk lets even small commits overlap, except on a full disk. A server then takes no records, and so has no
// backlog; padding each of its commits to a page would use up the WAL's reserve.
type overlappingDisk struct {
	*crashfs.Overlapping
	disk *disk
}

// Overlaps implements wal.WriteQueue.
func (d overlappingDisk) Overlaps(worthwhile bool) bool {
	return d.disk.capacity == 0 && d.Overlapping.Overlaps(worthwhile)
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

// stepLoop steps one loop that has work, and reports whether there was one. With several loops it
// starts to look at a random one, because real loops run in any order.
func (p *process) stepLoop() bool {
	loops, first := p.host.Loops(), 0
	if loops > 1 {
		first = p.n.w.disks.IntN(loops)
	}
	for i := range loops {
		loop := (first + i) % loops
		if !p.dead && (loop != 0 || !p.metadataLate) && p.host.Step(loop) {
			return true
		}
	}
	return false
}

// work runs all of the node's immediate work; work that takes time is scheduled as an event.
func (n *node) work() {
	if n.down || n.paused {
		return
	}
	p := n.process
	for steps := 0; !p.dead && (p.host != nil && !p.replaying && p.stepLoop() || p.wake()); steps++ {
		if steps > maxSteps {
			n.w.fail("node %d does not come to rest", n.id)
			return
		}
	}
	if !p.dead && p.broker != nil {
		n.w.roster.observe(n)
		if !p.members.Fitness().Serves() {
			n.shedAt = n.w.clock.Mono()
		}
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
	case p.failed == nil:
	case p.broker == nil:
		n.w.note("the machine at %s cannot join: %v", n.address, p.failed)
		n.crash(n.disk.killed())
		n.joins.refused(p.failed)
	case isTurnedAway(p.failed):
		n.w.turnedAway(n, p.failed)
	case !n.mayFail:
		n.w.fail("node %d failed without a reason: %v", n.id, p.failed)
	case n.hung: // a process cannot exit while a thread waits for the disk, so its connections stay open
		n.w.note("node %d cannot exit: %v", n.id, p.failed)
		n.pause()
	default:
		n.w.note("node %d has failed: %v", n.id, p.failed)
		n.crash(n.disk.crash(n.w.disks.Uint64(), n.w.o.Survival))
		n.w.after(upTo(n.w.disks, 3*time.Second), n.restart)
	}
}

func isTurnedAway(err error) bool {
	_, ok := errors.AsType[*membership.TurnedAway](err)
	return ok
}

// flushLater runs a group commit after the disk's latency.
func (p *process) flushLater() {
	if p.flushing {
		return
	}
	p.flushing = true
	p.later(upTo(p.n.w.disks, p.n.w.o.SyncTime)+p.n.slow, p.flush)
}

// flush runs a group commit as soon as the disk does not hang.
func (p *process) flush() {
	if p.n.hung {
		p.later(time.Second, p.flush)
		return
	}
	p.flushing = false
	if p.store.Flush() {
		p.flushLater()
	}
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
	if n.down || n.process == nil {
		return
	}
	n.noteDisk()
	n.down, n.dead = true, true
	n.disk.before = nil
	if n.broker != nil {
		n.w.cover.collect(n.process)
	}
	_ = n.end() // the next start checks the crashed disk
	n.disk.wipe()
}

// end closes the process's host and store, once.
func (p *process) end() error {
	if p.ended {
		return nil
	}
	p.ended = true
	p.stopCoroutines(false)
	if p.backup != nil {
		p.backup.Close()
	}
	if p.host != nil {
		p.host.Close()
	}
	p.stopCoroutines(true) // only now, because an unwound Redis session cannot take the host's last answers
	return p.store.Close()
}

// stop shuts the process down cleanly.
func (n *node) stop() {
	n.w.note("node %d is told to stop", n.id)
	n.noteDisk()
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
	if !n.down || n.lost != "" || n.keptDown {
		return
	}
	err := n.start()
	switch {
	case err == nil:
	case isTurnedAway(err):
		n.w.turnedAway(n, err)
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

// pause freezes the node's process.
func (n *node) pause() {
	if !n.paused {
		n.paused, n.pausedAt = true, n.w.clock.Mono()
	}
}

// pausedFor returns how long the node has been paused, 0 if it is not.
func (n *node) pausedFor() time.Duration {
	if !n.paused {
		return 0
	}
	return n.w.clock.Mono() - n.pausedAt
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

// node returns the member with an id, nil if there is none.
func (w *world) node(id record.NodeID) *node {
	byID := func(n *node, id record.NodeID) int { return cmp.Compare(n.id, id) }
	if i, ok := slices.BinarySearchFunc(w.nodes, id, byID); ok {
		return w.nodes[i]
	}
	if i := slices.IndexFunc(w.gateways, func(n *node) bool { return n.id == id }); i >= 0 {
		return w.gateways[i]
	}
	return nil
}
