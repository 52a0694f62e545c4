package replica

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// Trust says how far a node's clock can be relied on. The numbers are in messages between nodes.
type Trust uint8

// The degrees of trust.
const (
	// TimeTrusted is the time of a single node, or one on which a majority has agreed.
	TimeTrusted Trust = iota
	// TimeGuessed is the best guess among clocks that disagree. Nothing expires.
	TimeGuessed
	// TimeUnknown means that the node has not compared clocks yet. A new leader waits for that.
	TimeUnknown
)

// TimeSource is what a host asks about Options.Clock. The methods are called from every loop.
type TimeSource interface {
	// TimeTrust is called for every entry, and must be cheap.
	TimeTrust() Trust
}

// hostTime watches the node's clock for jumps.
type hostTime struct {
	source TimeSource // nil until SetTimeSource

	mu sync.Mutex
	// origin is wall time minus monotonic time at the latest look, and zero before the first. That
	// one compares the clock with stored, the newest log time in the checkpoints.
	origin time.Time
	stored record.LogTime
	// jump is the sum of the clock's recent forward jumps, and step the net effect of the large jumps
	// that have caused the node's own hold. Each is valid until its monotonic time.
	jump, jumpUntil time.Duration
	step, holdUntil time.Duration
	// logged is set once the present hold is in the log, with the size loggedStep.
	logged     bool
	loggedStep time.Duration
}

// SetTimeSource must be called before the first step. A host without a source trusts its clock.
func (h *Host) SetTimeSource(s TimeSource) { h.time.source = s }

func (h *Host) trust() Trust {
	if h.time.source == nil {
		return TimeTrusted
	}
	return h.time.source.TimeTrust()
}

// mayRewind reports whether entries may have extended headers.
func (h *Host) mayRewind() bool { return !h.AwaitsUpgrade() }

// ReviewTime makes the leaders look at the clock, because no timer notices a jump or a sleeping
// machine. It should be called every second and when the trust changes, from any goroutine.
func (h *Host) ReviewTime() {
	if h.trust() != TimeUnknown {
		h.recentJump()
	}
	h.logHold()
	h.eachGroup(func(g *Group) {
		if g.isReady {
			g.reviewTime()
		}
		g.publishHold()
	})
}

// ResetTime begins to rewind the groups that this node leads and that GroupsAhead lists. It does
// nothing unless the time is trusted. Any goroutine may call it.
func (h *Host) ResetTime() { h.eachGroup((*Group).resetTime) }

func (h *Host) eachGroup(visit func(*Group)) {
	for _, l := range h.loops {
		l.call(nil, func() {
			for _, g := range l.groups {
				visit(g)
			}
		})
	}
}

func (h *Host) noteStored(at record.LogTime) {
	h.time.mu.Lock()
	defer h.time.mu.Unlock()
	h.time.stored = max(h.time.stored, at)
}

// recentJump looks at the clock, and returns how far it has jumped forward within holdTime. The time
// for which the node was stopped counts as a jump.
func (h *Host) recentJump() time.Duration {
	t := &h.time
	t.mu.Lock()
	defer t.mu.Unlock()
	wall, mono := h.clock.Now().Round(0), h.clock.Mono()
	jump := wall.Sub(t.origin.Add(mono))
	if t.origin.IsZero() {
		jump = wall.Sub(time.UnixMilli(int64(t.stored)))
	} else if jump.Abs() > bigStep {
		t.noteJump(jump, mono)
	}
	t.origin = wall.Add(-mono)
	if mono >= t.jumpUntil {
		t.jump = 0
	}
	if jump > slewRange {
		t.jump, t.jumpUntil = max(t.jump, t.jump+jump), mono+holdTime // the sum may overflow
	}
	return t.jump
}

// noteJump starts the node's own hold at a large forward jump, and ends it when the clock is back.
func (t *hostTime) noteJump(jump, mono time.Duration) {
	if mono >= t.holdUntil {
		t.step = 0
	}
	t.step += jump
	if jump > 0 {
		t.step, t.holdUntil = max(t.step, jump), mono+holdTime // the sum may overflow
	} else if t.step <= bigStep {
		t.holdUntil = 0
	}
}

// logHold warns when a hold begins, and when its step grows.
func (h *Host) logHold() {
	step, left := h.Stepped()
	t := &h.time
	t.mu.Lock()
	defer t.mu.Unlock()
	if left > 0 && (!t.logged || step-t.loggedStep > bigStep) {
		attributes := []any{"hold", left.Round(time.Second), "now", h.clock.Now().UTC().Format(time.RFC3339)}
		if step > 0 {
			attributes = append(attributes, "step", step)
		}
		h.logger.Warn("time has stepped forward, and retention waits for a while: if the time is wrong, correct the clock before then", attributes...)
	}
	t.logged, t.loggedStep = left > 0, step
}

// Stepped returns for how much longer retention waits after a large step, on this node or in any of
// its groups, or 0. The size of the step is 0 if it is unknown. Any goroutine may call it.
func (h *Host) Stepped() (step, left time.Duration) {
	mono := h.clock.Mono()
	add := func(by, until time.Duration) {
		if until > mono {
			step, left = max(step, by), max(left, until-mono)
		}
	}
	h.time.mu.Lock()
	add(h.time.step, h.time.holdUntil)
	h.time.mu.Unlock()
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	for _, g := range h.groupsMu.byID {
		if s := atomicptr.Load(&g.stepHold); s != nil {
			add(s.step, s.until)
		}
	}
	return step, left
}

// TimeInDoubt reports whether deletions that go by the clock and not through a log must wait. The
// caller reads the clock first, so that no jump goes unnoticed. Any goroutine may call it.
func (h *Host) TimeInDoubt() bool {
	if h.trust() != TimeTrusted {
		return true
	}
	h.recentJump()
	_, left := h.Stepped()
	return left > 0 || len(h.GroupsAhead()) > 0
}

// UncheckedClockIsBehind reports whether the node has not compared clocks yet, and its own is behind
// its logs. It is cheap once clocks were compared. Any goroutine may call it.
func (h *Host) UncheckedClockIsBehind() bool {
	return h.trust() == TimeUnknown && h.NewestTime().Sub(h.clock.Now()) > aheadTolerance
}

// NewestTime returns the newest log time in this node's groups. Any goroutine may call it.
func (h *Host) NewestTime() time.Time {
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	var newest int64
	for _, g := range h.groupsMu.byID {
		newest = max(newest, g.latestTime.Load())
	}
	return time.UnixMilli(newest)
}

// GroupAhead says by how much a group's log time is ahead of the node's clock.
type GroupAhead struct {
	Group record.ShardID
	By    time.Duration
}

// GroupsAhead lists, by id, this node's groups whose log time is so far ahead of the clock that
// nothing expires in them. Any goroutine may call it.
func (h *Host) GroupsAhead() (all []GroupAhead) {
	now := h.clock.Now()
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	for id, g := range h.groupsMu.byID {
		if by := time.UnixMilli(g.latestTime.Load()).Sub(now); by > aheadTolerance {
			all = append(all, GroupAhead{id, by})
		}
	}
	slices.SortFunc(all, func(a, b GroupAhead) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
