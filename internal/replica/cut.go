package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// A checkpoint is taken when the log has grown enough, when replay would take too long, and at
// shutdown. Each loop freezes the state of its groups one by one (a frozen state is called a
// cut) and encodes their pages in time slices between other work. When all loops are done, a
// background job writes the result.

// cutter coordinates the host's checkpoints, one at a time.
type cutter struct {
	// replay is the time spent applying entries since the last checkpoint, in ns, which
	// estimates the restart time. The entries' size would be a poor estimate: a short policy
	// change can affect any number of queues.
	replay atomic.Int64

	mu      sync.Mutex
	ended   chan struct{}    // closed when the current checkpoint is durable; nil if there is none
	perLoop [][]groupCutting // indexed by loop, for a deterministic order
	left    int
}

// groupCutting is a group's part of the checkpoint under way.
type groupCutting struct {
	g   *Group
	cut store.GroupCut
}

// loopCuts is a loop's part of the checkpoint under way.
type loopCuts struct {
	active  bool
	queue   []*Group
	current *groupCutting
	done    []groupCutting
	until   time.Duration
}

// groupCut is a group's checkpoint state.
type groupCut struct {
	pending   bool         // the state was frozen for a checkpoint that is not durable yet
	durable   record.Index // the durable checkpoint
	compacted record.Index // the log may be compacted up to here
	log       logMarks
}

// considerCut begins a checkpoint if the store wants one.
func (l *loop) considerCut() {
	if time.Duration(l.host.cuts.replay.Load()) >= maxReplay || l.host.store.NeedsCheckpoint() {
		l.host.startCut()
	}
}

// startCut starts a checkpoint unless one is in progress. The returned channel is closed when
// the new or running checkpoint is durable.
func (h *Host) startCut() (ended <-chan struct{}, begun bool) {
	c := &h.cuts
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended != nil {
		return c.ended, false
	}
	c.ended = make(chan struct{})
	c.replay.Store(0)
	c.left, c.perLoop = len(h.loops), make([][]groupCutting, len(h.loops))
	for _, each := range h.loops {
		each.call(nil, each.startCuts)
	}
	return c.ended, true
}

// Checkpoint makes the current state durable, so that the next start has nothing to
// replay. It returns ctx's error if ctx ends first, which loses no data. Run must be
// running.
func (h *Host) Checkpoint(ctx context.Context) error {
	for begun := false; !begun; {
		var ended <-chan struct{}
		ended, begun = h.startCut() // a checkpoint already in progress has an older state
		select {
		case <-ended:
		case <-ctx.Done():
			return fmt.Errorf("writing a last checkpoint: %w", ctx.Err())
		}
	}
	return nil
}

func (l *loop) startCuts() {
	l.cuts = loopCuts{active: true}
	for _, g := range l.groups {
		if !g.stopped && !g.installing() && (g.Applied() > g.cut.durable || g.compactTo() > g.cut.compacted || g.full.surplus != nil) {
			l.cuts.queue = append(l.cuts.queue, g)
		}
	}
}

// encodeCuts encodes checkpoint pages for one time slice, and reports whether there was
// anything to encode.
func (l *loop) encodeCuts() bool {
	c := &l.cuts
	if !c.active || l.stopped {
		return false
	}
	if c.current == nil {
		if len(c.queue) == 0 {
			c.active = false
			l.host.cuts.finished(l)
			return true
		}
		g := c.queue[0]
		c.queue = c.queue[1:]
		cut, err := g.freeze()
		if errors.Is(err, errInstalling) {
			return true
		}
		if err != nil {
			l.host.fail(fmt.Errorf("group %d: %w", g.id, err))
			return true
		}
		c.current = &groupCutting{g, cut}
	}
	l.cuts.until = l.host.clock.Mono() + encodeSlice
	pages := &c.current.cut.Pages
	done := c.current.g.sm.EncodePages(
		func(key, value []byte) { *pages = append(*pages, store.Page{Key: key, Value: value}) },
		func() bool { return l.host.clock.Mono() < l.cuts.until })
	if done {
		c.done = append(c.done, *c.current)
		c.current = nil
	}
	return true
}

var errInstalling = errors.New("a snapshot is being installed")

// freeze captures the group's current state for a checkpoint.
func (g *Group) freeze() (store.GroupCut, error) {
	if g.stopped || g.installing() {
		return store.GroupCut{}, errInstalling
	}
	meta := cutMeta{header: g.last, self: g.self, conf: g.conf}
	if g.sharesHistory() {
		meta.history = g.history
	}
	meta.mark = g.markAt(g.Applied())
	conf, err := meta.append(nil)
	if err != nil {
		return store.GroupCut{}, err
	}
	g.sm.Freeze()
	g.cut.pending = true
	return store.GroupCut{
		Group: g.id, Applied: g.Applied(), Term: g.appliedTerm, Conf: conf, CompactTo: g.compactTo(),
	}, nil
}

// finished collects the checkpoint data of one loop's groups; the call for the last loop
// schedules the write.
func (c *cutter) finished(l *loop) {
	c.mu.Lock()
	c.perLoop[l.index] = l.cuts.done
	c.left--
	last := c.left == 0
	c.mu.Unlock()
	l.cuts = loopCuts{}
	if last {
		l.host.work.add(l.host.writeCuts)
	}
}

// writeCuts makes the checkpoint durable.
func (h *Host) writeCuts() {
	h.cuts.mu.Lock()
	perLoop := h.cuts.perLoop
	h.cuts.mu.Unlock()
	var cuts []store.GroupCut
	for _, gs := range perLoop {
		for i := range gs {
			cuts = append(cuts, gs[i].cut)
		}
	}
	if h.failed.Load() {
		return
	}
	switch err := h.store.Checkpoint(cuts); {
	case errors.Is(err, store.ErrDead):
		h.fail(fmt.Errorf("writing a checkpoint: %w", err))
		return
	case err != nil:
		h.logger.Warn("writing a checkpoint failed and will be retried", "err", err, "in", cutRetry)
		h.clock.AfterFunc(cutRetry, func() { h.work.add(h.writeCuts) })
		return
	}
	for _, gs := range perLoop {
		for i := range gs {
			gs[i].durable()
		}
	}
	h.cuts.mu.Lock()
	defer h.cuts.mu.Unlock()
	close(h.cuts.ended)
	h.cuts.ended = nil // each loop is notified of this checkpoint before it starts the next
}

// durable tells the group that its part of a checkpoint is durable.
func (c *groupCutting) durable() {
	g, applied, compacted := c.g, c.cut.Applied, c.cut.CompactTo
	g.loop.call(g, func() {
		g.cut.pending, g.cut.durable, g.cut.compacted = false, applied, compacted
		if s, ok := g.sm.(Spiller); ok {
			s.Durable()
		}
	})
}

// compactTo returns how far a checkpoint taken now may compact the log. The sole member of a
// group keeps no entries. A member of a replicated group keeps a few, for members that lag
// briefly, and a leader keeps a bounded amount more for members that it knows to lag. Entries
// that the store must discard for a repair are never kept. Nor are any kept by a follower without disk
// space, because they pin WAL files that all groups share. The backup may keep more (backup.go).
func (g *Group) compactTo() record.Index {
	to := g.Applied()
	if !g.alone() && (g.isLeader || g.host.store.TakesEntries()) {
		to = min(to, g.cut.log.before(g.host.tune.keepBytes))
		if g.isLeader {
			to = min(to, max(g.slowest(), g.cut.log.before(g.host.tune.keepLeaderBytes)))
		}
	}
	if r := g.host.repairs; r != nil {
		to = max(to, min(g.Applied(), r.store.CompactAtLeast(g.id)))
	}
	return max(g.keepForBackup(to), g.cut.compacted)
}

// slowest returns the index after which the slowest other member still needs the log.
func (g *Group) slowest() record.Index {
	low := lastEntry
	g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		at := p.Match
		if p.State == tracker.StateSnapshot {
			at = max(at, p.PendingSnapshot)
		}
		if id != uint64(g.self) {
			low = min(low, record.Index(at))
		}
	})
	return low
}

// logMarks estimates how many bytes of log follow an index.
type logMarks struct {
	total uint64
	marks []logMark
}

type logMark struct {
	index record.Index
	total uint64 // bytes up to and including index
}

const (
	// markStep is the number of log bytes between two marks; the step is smaller if less log
	// than that is kept. maxMarks bounds the number of marks.
	markStep = 256 << 10
	maxMarks = 512
)

// grew adds the size of appended entries to the total, and records a mark each time the log has
// grown by the given step, in bytes.
func (c *groupCut) grew(ents []*raftpb.Entry, step uint64) {
	l := &c.log
	for n := len(l.marks); n > 0 && l.marks[n-1].index >= record.Index(ents[0].GetIndex()); n-- {
		l.marks = l.marks[:n-1]
	}
	for _, e := range ents {
		l.total += uint64(len(e.GetData())) + entryOverhead
		if n := len(l.marks); n == 0 || l.total-l.marks[n-1].total >= step {
			l.marks = append(l.marks, logMark{record.Index(e.GetIndex()), l.total})
		}
	}
	if extra := len(l.marks) - maxMarks; extra > 0 {
		l.marks = append(l.marks[:0], l.marks[extra:]...)
	}
}

// before returns the last marked index that is followed by at least the given number of log
// bytes, or 0.
func (l *logMarks) before(bytes uint64) record.Index {
	for _, m := range slices.Backward(l.marks) {
		if l.total-m.total >= bytes {
			return m.index
		}
	}
	return 0
}

// upTo returns the bytes of log up to the last mark at or before an index, 0 if there is none.
func (l *logMarks) upTo(index record.Index) uint64 {
	for _, m := range slices.Backward(l.marks) {
		if m.index <= index {
			return m.total
		}
	}
	return 0
}
