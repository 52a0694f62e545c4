package replica

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Options configures a Host.
type Options struct {
	// Node is the id of the local node.
	Node record.NodeID
	// Store keeps logs and checkpoints.
	Store *store.Store
	// Transport reaches the other members; nil if there are none.
	Transport Transport
	// Clock is the only source of time; nil means the system clock.
	Clock clock.Clock
	// Loops is the number of loops that drive the groups. 0 means half the cores, since
	// connections need the other half.
	Loops int
	// KeepLog is how many bytes of log below its checkpoint a replicated group keeps for
	// lagging members; KeepLogForSlow is how many a leader keeps for a member that it knows to
	// lag. A member that needs more is sent a snapshot. 0 selects the defaults, 4 MiB and 64
	// MiB.
	KeepLog, KeepLogForSlow uint64
	// EntryBytes is the size at which no more proposals are added to an entry; 0 for the
	// default, 1 MiB. This size plus the largest proposal must fit into half a WAL file.
	EntryBytes int
	// GroupBytes is how many bytes of proposals a group holds before it refuses more with
	// ErrBusy; 0 for the default, 32 MiB.
	GroupBytes int64
	// MoveRate is how many bytes per second this node fetches in snapshots, for all its groups
	// together; 0 for DefaultMoveRate.
	MoveRate int64
	// Alone declares all other members permanently lost: from its checkpoint on, this node is
	// every group's only member, whatever the log says. Entries that only the other members had
	// are lost.
	Alone bool
	// Logger receives messages for the operator; nil discards them.
	Logger *slog.Logger
	// Fatal is called once, from any goroutine, when the store fails or a
	// group's state is beyond repair: from then on nothing is acknowledged,
	// and the process should end.
	Fatal func(error)
}

// Host runs this node's member of every group.
type Host struct {
	node      record.NodeID
	store     storage
	transport Transport
	clock     clock.Clock
	logger    *slog.Logger
	fatal     func(error)
	tune      tuning
	alone     bool   // see Options
	backup    Backup // nil until SetBackup
	time      hostTime

	loops  []*loop
	bytes  atomic.Int64 // total size of all groups' unanswered proposals
	failed atomic.Bool
	// restricted is set between AwaitUpgrade and Upgraded.
	restricted atomic.Bool
	// flushing is set while the flush goroutine is writing. flushWake wakes that goroutine.
	flushing  atomic.Bool
	flushWake chan struct{}
	running   atomic.Bool // Run is active, so Help may step the loops
	rest      rest
	work      workQueue
	cuts      cutter
	pages     pageSessions
	moves     pace
	backlog   backlog
	disk      diskWatch
	repairs   *repairer // nil without a real store

	// takeoverFailed is the value of TakeFailedTakeover.
	takeoverFailed atomic.Bool
	// The counters that Host.Installed and Host.Fetched return.
	installed, fetched atomic.Uint64
	groupsMu           struct {
		sync.RWMutex
		byID map[record.ShardID]*Group
	}
}

// New returns a host without groups.
func New(o Options) *Host {
	t := defaultTuning()
	t.keepBytes = cmp.Or(o.KeepLog, t.keepBytes)
	t.keepLeaderBytes = cmp.Or(o.KeepLogForSlow, t.keepLeaderBytes)
	t.entryBytes = cmp.Or(o.EntryBytes, t.entryBytes)
	t.groupBytes = cmp.Or(o.GroupBytes, t.groupBytes)
	t.moveRate = cmp.Or(o.MoveRate, t.moveRate)
	h := newHost(o, realStore{o.Store}, t)
	h.repairs = &repairer{host: h, store: o.Store}
	return h
}

func newHost(o Options, s storage, t tuning) *Host {
	h := &Host{
		node: o.Node, store: s, transport: o.Transport, clock: o.Clock, logger: o.Logger, fatal: o.Fatal, tune: t, alone: o.Alone,
	}
	if h.clock == nil {
		h.clock = clock.System()
	}
	if h.logger == nil {
		h.logger = slog.New(slog.DiscardHandler)
	}
	h.work.wake, h.flushWake = make(chan struct{}, 1), make(chan struct{}, 1)
	h.moves.rate = t.moveRate
	h.groupsMu.byID = map[record.ShardID]*Group{}
	for i := range cmp.Or(o.Loops, max(runtime.GOMAXPROCS(0)/2, 1)) {
		h.loops = append(h.loops, newLoop(h, i))
	}
	return h
}

// Open starts this node's member of a group: sm is restored from the durable checkpoint, and
// later Steps apply the log after it. A sole member campaigns at once. Open may be called at
// any time, but it calls sm on the caller's goroutine; see Add.
func (h *Host) Open(id record.ShardID, sm StateMachine) (*Group, error) {
	g, err := newGroup(h, id, sm)
	if err != nil {
		return nil, fmt.Errorf("opening group %d: %w", id, err)
	}
	if m, ok := sm.(Opener); ok {
		m.Opened(g)
	}
	h.groupsMu.Lock()
	h.groupsMu.byID[id] = g
	h.groupsMu.Unlock()
	g.loop.call(g, func() { g.loop.groups = append(g.loop.groups, g) })
	return g, nil
}

// Group returns an open group, or nil. After Drop it is nil again.
func (h *Host) Group(id record.ShardID) *Group {
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	return h.groupsMu.byID[id]
}

// Installed returns how many snapshots of groups were received and installed
// since New. Any goroutine may call it.
func (h *Host) Installed() uint64 { return h.installed.Load() }

// Fetched returns how many bytes were received to catch up since New: snapshots, including
// incomplete ones, and entries that were committed without this node. Any goroutine may call
// it.
func (h *Host) Fetched() uint64 { return h.fetched.Load() }

// HasRoom reports whether the disk has space for a proposal of the given size (see ErrNoRoom).
func (h *Host) HasRoom(bytes int) bool { return h.store.HasRoom(bytes) }

// Loops returns the number of loops, for Step.
func (h *Host) Loops() int { return len(h.loops) }

// Step lets a loop do all work that waits for it, once, and reports whether
// there was any. Each loop is stepped by one goroutine at a time.
func (h *Host) Step(loop int) bool { return h.loops[loop].step() }

// StepWork runs one job that may block on the disk (a checkpoint, a snapshot's data) and
// reports whether there was a job. It may run concurrently with Step, but not with another call
// of StepWork.
func (h *Host) StepWork() bool { return h.work.step() }

// Working reports whether StepWork has something to do.
func (h *Host) Working() bool {
	h.work.mu.Lock()
	defer h.work.mu.Unlock()
	return len(h.work.todo) > 0
}

// Run steps everything, the store's Flush included, in goroutines of its own
// until ctx is done, and returns once they have ended. By then the loops are closed: they have
// answered what they had accepted, and accept nothing more.
//
// A single loop flushes its own appends, which saves two goroutine switches; new
// proposals accumulate meanwhile. Large writes, several loops or replicated groups use
// a separate flush goroutine. An idle caller may do the work of both (help.go).
func (h *Host) Run(ctx context.Context) {
	var wg sync.WaitGroup
	h.rest.init(h.clock)
	h.running.Store(true)
	wg.Go(func() { h.runLog(ctx, h.flushWake) })
	for _, l := range h.loops {
		wg.Go(func() { drive(ctx, func() bool { return h.stepAndFlush(l) }, l.wake) })
	}
	wg.Go(func() { drive(ctx, h.work.step, h.work.wake) })
	wg.Wait()
	h.running.Store(false)
	for _, l := range h.loops {
		l.driver.Lock() // waits for any caller of Help
		l.close()
		l.driver.Unlock()
	}
}

// runLog is the flush goroutine. After an idle period it flushes once more, so that
// the WAL writes its durability mark. Writing the mark immediately could delay the next
// request.
func (h *Host) runLog(ctx context.Context, flushWake <-chan struct{}) {
	defer h.rest.timer.Stop()
	for ctx.Err() == nil {
		if h.store.Pending() {
			h.flushing.Store(true)
			h.flush()
			h.flushing.Store(false)
			continue
		}
		select {
		case <-ctx.Done():
		case <-flushWake:
		case <-h.rest.due:
			if h.rest.idle() {
				h.store.Flush()
			}
		}
	}
}

// flush writes the store's queued appends.
func (h *Host) flush() {
	h.store.Flush()
	h.rest.worked()
}

// stepAndFlush steps a loop and flushes its appends. It does nothing while a caller of Help is
// stepping the loop; that caller wakes the loop if work remains.
func (h *Host) stepAndFlush(l *loop) bool {
	if !l.driver.TryLock() {
		return false
	}
	defer l.driver.Unlock()
	worked := l.stepRound()
	if l.unflushed == 0 {
		return worked
	}
	l.driven.Store(true)
	h.flushAppended(l, len(h.loops) == 1 && l.expected == 0 && !l.ticking)
	l.driven.Store(false)
	return true
}

// flushAppended flushes a loop's appends or wakes the flush goroutine. If the boolean argument
// is true, the flush may run on the calling goroutine and block it.
func (h *Host) flushAppended(l *loop, here bool) {
	appended := l.unflushed
	l.unflushed = 0
	switch {
	case appended == 0:
	case here && appended <= h.tune.flushHere && !h.flushing.Load():
		h.flush()
		if h.store.Pending() { // the flush may have started the writes of other callers
			signal(h.flushWake)
		}
	default:
		signal(h.flushWake)
	}
}

// The type rest detects that the log has become idle. To keep writes cheap, activity only
// increments a counter; the timer is rearmed only after it fires.
type rest struct {
	count atomic.Uint64
	armed atomic.Bool
	timer clock.Timer
	due   chan struct{} // signaled when the timer fires
	seen  uint64        // r.count at the last call of r.idle
}

func (r *rest) init(c clock.Clock) {
	r.due = make(chan struct{}, 1)
	r.timer = c.AfterFunc(restTime, func() { signal(r.due) })
	r.timer.Stop()
}

// worked records activity. Any goroutine may call it.
func (r *rest) worked() {
	r.count.Add(1)
	r.arm()
}

func (r *rest) arm() {
	if !r.armed.Swap(true) {
		r.timer.Reset(restTime)
	}
}

// idle is called when the timer fires. It reports whether there was no activity, and
// otherwise rearms the timer.
func (r *rest) idle() bool {
	r.armed.Store(false)
	n := r.count.Load()
	if n == r.seen {
		return true
	}
	r.seen = n
	r.arm()
	return false
}

// signal sends on wake without blocking.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// drive calls step() until there is nothing to do, and starts again after each signal on the
// wake channel.
func drive(ctx context.Context, step func() bool, wake <-chan struct{}) {
	for ctx.Err() == nil {
		if step() {
			continue
		}
		select {
		case <-ctx.Done():
		case <-wake:
		}
	}
}

// Receive accepts a message from another member. Any goroutine may call it; it never blocks,
// and drops the message if the loop's inbox is full. m is immutable from then on.
func (h *Host) Receive(from record.NodeID, m Message) {
	if g := h.Group(m.Group); g != nil {
		g.loop.receive(g, from, m)
	}
}

// Unreachable reports that messages with entries to a node were lost, so that Raft need not
// detect the loss itself. Any goroutine may call it.
func (h *Host) Unreachable(node record.NodeID) {
	for _, l := range h.loops {
		l.call(nil, func() {
			for _, g := range l.groups {
				g.unreachable(node)
			}
		})
	}
}

// Stop stops all groups: queued proposals and reads fail with ErrStopped, as do later ones, and proposals
// already in the log with ErrUnknown. The loops still run posted functions, so every caller gets its answer
// for as long as the host is stepped. Any goroutine may call it.
func (h *Host) Stop() {
	for _, l := range h.loops {
		l.call(nil, l.stop)
	}
}

// Close is Stop for a host that is no longer stepped; functions that are posted later are dropped. Run
// must have returned. The store stays open.
func (h *Host) Close() {
	for _, l := range h.loops {
		l.close()
	}
	h.pages.closeAll()
	if h.repairs != nil {
		h.repairs.close()
	}
}

// fail stops the groups of every loop, so that nothing more is acknowledged, and calls
// Options.Fatal once.
func (h *Host) fail(err error) {
	if !h.failed.CompareAndSwap(false, true) {
		return
	}
	h.Stop()
	if h.fatal != nil {
		h.fatal(err)
	}
}

// send hands a message to the transport.
func (h *Host) send(to record.NodeID, m Message) {
	if h.transport != nil && to != 0 {
		h.transport.Send(to, m)
	}
}

// workQueue is work that may block, done one piece at a time in order.
type workQueue struct {
	mu   sync.Mutex
	todo []func()
	wake chan struct{}
}

// addIfFew queues f, or drops it if the queue is long.
func (q *workQueue) addIfFew(f func()) {
	q.mu.Lock()
	many := len(q.todo) >= maxServing
	q.mu.Unlock()
	if !many {
		q.add(f)
	}
}

func (q *workQueue) add(f func()) {
	q.mu.Lock()
	q.todo = append(q.todo, f)
	q.mu.Unlock()
	signal(q.wake)
}

func (q *workQueue) step() bool {
	q.mu.Lock()
	if len(q.todo) == 0 {
		q.mu.Unlock()
		return false
	}
	f := q.todo[0]
	q.todo = q.todo[1:]
	q.mu.Unlock()
	f()
	return true
}
