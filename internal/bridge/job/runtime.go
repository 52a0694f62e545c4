package job

import (
	"cmp"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Options holds a runtime's dependencies and settings. Broker, Clock and Logger are required.
type Options struct {
	Broker *broker.Broker
	// Kinds maps Job.Kind to its implementation. A job of another kind fails.
	Kinds  map[string]Kind
	Clock  clock.Clock
	Logger *slog.Logger
	// Memory bounds the jobs at this node. Default: no bounds.
	Memory MemoryLimits
	// Peers reaches the runtimes of the other nodes. Default: none.
	Peers rpc.Carrier
	// Workers bounds the tasks that run at once. Default: half the cores, at least one.
	Workers int
	// Cores replaces that bound while clients are idle (borrow.go). It is ignored if Workers is set.
	Cores int
	// Paused makes this node run no task or standby, and forward no outbox.
	Paused bool
	// Deferred has the same effect as Paused until Begin is called.
	Deferred bool
	// Go starts a worker, and must return without waiting for it. Default: a new goroutine.
	Go func(func())
	// Asker answers the requests to other shards. Default: LocalAsker.
	Asker Asker
	// CommitBytes, InboxBytes and OutboxBytes replace their defaults unless they are 0.
	CommitBytes, InboxBytes, OutboxBytes int
}

// Runtime runs the tasks of one node. All methods may be called from any goroutine.
type Runtime struct {
	opts   Options
	broker *broker.Broker
	// closed is set with mu held.
	closed atomic.Bool

	mu      sync.Mutex
	runners map[jobstate.Key]*runner
	// jobs is the latest snapshot for whose tasks runners were created.
	jobs *jobstate.Snapshot
	// recheck is the timer of a pending DefinitionsChanged, or nil.
	recheck clock.Timer
	workers
	borrowing
	pool pool
	// suspensions has the jobs that are suspended at this node, or recently were.
	suspensions map[ID]*suspension
}

// Start returns a running runtime. A broker can have only one. Without jobs it has no goroutine
// and no timer.
func Start(o Options) *Runtime {
	if o.Peers == nil {
		o.Peers = rpc.Alone{}
	}
	if o.Workers != 0 {
		o.Cores = 0
	}
	o.Workers = cmp.Or(o.Workers, max(runtime.GOMAXPROCS(0)/2, 1))
	o.CommitBytes = cmp.Or(o.CommitBytes, DefaultCommitBytes)
	o.InboxBytes = cmp.Or(o.InboxBytes, DefaultInboxBytes)
	o.OutboxBytes = cmp.Or(o.OutboxBytes, DefaultOutboxBytes)
	if o.Go == nil {
		o.Go = func(f func()) { go f() }
	}
	if o.Asker == nil {
		o.Asker = LocalAsker(o.Broker)
	}
	rt := &Runtime{opts: o, broker: o.Broker, runners: map[jobstate.Key]*runner{}}
	rt.turnEnded.L, rt.queues = &rt.mu, map[ID]*jobQueue{}
	rt.suspensions = map[ID]*suspension{}
	rt.servePeers()
	if o.Paused {
		o.Logger.Warn("this node runs no jobs, because jobs.paused is set")
	}
	if !o.Deferred {
		rt.Begin()
	}
	return rt
}

// Begin starts to run jobs, unless Options.Paused is set. It may be called once, and only with
// Options.Deferred.
func (rt *Runtime) Begin() {
	if rt.opts.Paused {
		return
	}
	w := watcher{rt}
	rt.broker.Jobs.Watch(w)
	w.DefinitionsChanged()
	for _, home := range rt.broker.LocalShards() {
		w.ReplicaChanged(home)
	}
}

// Close waits for the running steps (see Env.Closing) and closes all tasks and standbys. What the
// tasks have not committed is computed again after the next start.
func (rt *Runtime) Close() {
	rt.mu.Lock()
	rt.closed.Store(true)
	for rt.turns > 0 {
		rt.turnEnded.Wait()
	}
	if rt.recheck != nil {
		rt.recheck.Stop()
	}
	if rt.pool.timer != nil {
		rt.pool.timer.Stop()
	}
	runners := rt.sortedRunners()
	clear(rt.runners)
	rt.mu.Unlock()
	for _, r := range runners {
		r.close()
	}
}

// definitions returns this node's snapshot of the jobs.
func (rt *Runtime) definitions() *jobstate.Snapshot { return rt.broker.Metadata.Jobs().Jobs }

// sortedRunners returns the runners in an order that the simulator can repeat. mu is held.
func (rt *Runtime) sortedRunners() []*runner {
	return slices.SortedFunc(maps.Values(rt.runners), func(a, b *runner) int { return a.key.Compare(b.key) })
}

// runnerOf returns a task's runner, creating it if needed. mu is held.
func (rt *Runtime) runnerOf(home record.ShardID, k jobstate.Key) *runner {
	r := rt.runners[k]
	if r == nil {
		r = newRunner(rt, home, k)
		rt.runners[k] = r
	}
	return r
}

// watcher implements jobs.Watcher. It only schedules runners, which find out what has changed.
type watcher struct{ *Runtime }

func (w watcher) TaskChanged(home record.ShardID, k jobstate.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.schedule(w.runnerOf(home, k))
}

func (w watcher) ReplicaChanged(home record.ShardID) {
	w.mu.Lock()
	for _, k := range w.broker.Jobs.PublishedKeys(home) {
		w.runnerOf(home, k)
	}
	w.addRunners(w.definitions(), func(id record.ShardID) bool { return id == home })
	w.mu.Unlock()
	w.LeaderChanged(home)
}

// addRunners creates the runners of the tasks whose home is chosen and local. mu is held.
func (rt *Runtime) addRunners(jobs *jobstate.Snapshot, chosen func(record.ShardID) bool) {
	for _, j := range jobs.All() {
		for i := range j.Tasks {
			if home := j.Tasks[i].Home; chosen(home) && !rt.broker.Remote(home) {
				rt.runnerOf(home, jobstate.Key{Job: j.ID, Task: int32(i)})
			}
		}
	}
}

func (w watcher) LeaderChanged(home record.ShardID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.sortedRunners() {
		if r.home == home {
			w.schedule(r)
		}
	}
}

func (w watcher) DefinitionsChanged() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch jobs := w.definitions(); {
	case w.closed.Load():
	case jobs != w.jobs:
		w.jobs = jobs
		w.addRunners(jobs, func(record.ShardID) bool { return true })
		w.scheduleAll()
	case len(w.runners) > 0 && w.recheck == nil:
		w.recheck = w.opts.Clock.AfterFunc(recheckDelay, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.recheck = nil
			w.scheduleAll()
		})
	}
}

// scheduleAll gives every runner a turn. mu is held.
func (rt *Runtime) scheduleAll() {
	for _, r := range rt.sortedRunners() {
		rt.schedule(r)
	}
}
