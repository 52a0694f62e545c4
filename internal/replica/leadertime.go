package replica

import (
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file decides what time a leader stamps on its entries, and what may expire (ADR 4).

const (
	// ShortTTL is the longest TTL, in ms, that still expires in the minutes after a large step.
	ShortTTL = 24 * 60 * 60 * 1000
	// undoWindow is for how many ms of log time a step can be taken back without an operator.
	undoWindow = 24 * 60 * 60 * 1000
	// agreementWait is how long a new leader's proposals wait while the time is unknown.
	agreementWait = 5 * time.Second
)

// Hold says how far a leader suspends expiry.
type Hold uint8

// The holds.
const (
	NoHold Hold = iota
	// StepHold follows a large step. Only TTLs up to ShortTTL expire.
	StepHold
	// FullHold lets nothing expire.
	FullHold
)

// leaderTime is a leader's state for stamping entries.
type leaderTime struct {
	since   time.Duration // monotonic time at which the member became ready
	started bool          // nothing is proposed until the clock has started
	clock   LogClock
	offset  record.LogTime
	undo    undo
	hold    Hold // as of the latest reading
}

// Hold returns the hold for new entries, or NoHold if this member does not lead. Only the group's
// loop may call it.
func (g *Group) Hold() Hold {
	if !g.isReady {
		return NoHold
	}
	return g.time.hold
}

// TimeOffset returns Entry.Offset of the last entry. Only the group's loop may call it.
func (g *Group) TimeOffset() record.LogTime { return g.last.offset }

// startTime starts a new leader's clock, unless the node does not know the time yet.
func (g *Group) startTime() {
	h, t := g.host, &g.time
	if h.trust() == TimeUnknown && h.clock.Mono()-t.since < agreementWait || g.mayRepeatStep() {
		return
	}
	t.started, t.offset, t.undo = true, g.last.offset, g.last.undo
	wall := h.clock.Now()
	step := t.clock.Start(g.last.logTime(), wall, h.clock.Mono())
	// A group that was merely idle has not stepped further than the node's time has.
	step = min(step, h.recentJump())
	if step <= bigStep {
		t.clock.Release()
	}
	if g.last.stepped || g.last.hold && !h.mayRewind() {
		t.clock.Hold()
	}
	if step > slewRange {
		g.stepped(record.LogTime(wall.UnixMilli()), step)
	}
	g.tickDue = g.tickDue || t.offset != 0 // a restored state learns the offset from an entry
	g.logTime()
	g.publishHold()
}

// mayRepeatStep reports whether the node's time may be the one that the previous leader has just taken back,
// because the nodes do not learn of a new agreement at the same moment. Stepping forward to that time again
// would expire all that the rewind has dated anew.
func (g *Group) mayRepeatStep() bool {
	c := g.host.clock
	if c.Mono() >= g.rewoundUntil || g.alone() || fault.On(fault.StepAfterRewind) {
		return false
	}
	return c.Now().Sub(time.UnixMilli(int64(g.last.logTime()))) > agreementWait+slewRange
}

// logTime reads the leader's clocks, and follows a jump of wall time as far as that is safe.
func (g *Group) logTime() (now record.LogTime, mono time.Duration) {
	h, t := g.host, &g.time
	trusted := h.trust() == TimeTrusted
	wall, mono := h.clock.Now(), h.clock.Mono()
	now, step := t.clock.Now(wall, mono)
	if step > 0 {
		g.stepped(now, step)
		g.publishHold()
	}
	if now >= t.undo.until {
		t.undo = undo{}
	}
	if to := record.LogTime(wall.UnixMilli()); t.clock.ahead && trusted && t.undo.permits(to) && h.mayRewind() {
		g.rewind(now, to)
		now = to
		if int64(to-t.undo.to) <= bigStep.Milliseconds() {
			t.clock.Release()
		}
		g.publishHold()
	}
	switch {
	case t.clock.ahead || !trusted || h.pausedAfterRestore():
		t.hold = FullHold
	case !t.clock.Holding():
		t.hold = NoHold
	case h.mayRewind():
		t.hold = StepHold
	default:
		t.hold = FullHold
	}
	return now, mono
}

// permits reports whether log time may be rewound to the given time. Following any clock backward
// would make all data look decades old after a machine has booted in 1970 and then learnt the time.
func (u undo) permits(to record.LogTime) bool {
	return u.until != 0 && int64(u.to-to) <= aheadTolerance.Milliseconds() || fault.On(fault.RewindWithoutStep)
}

// stepped handles a forward step to the given log time. The tick tells the state, whose timers
// were set by the old time.
func (g *Group) stepped(now record.LogTime, step time.Duration) {
	g.tickDue, g.armed = true, false
	by := record.LogTime(step.Milliseconds())
	if u := &g.time.undo; now-by < u.until {
		u.until += by
	} else if step > aheadTolerance {
		*u = undo{max(now-by, 0), now + undoWindow}
	}
}

// rewind sets log time back. The next entry carries that out.
func (g *Group) rewind(now, to record.LogTime) {
	t, by := &g.time, now-to
	t.clock.Rewind(by)
	t.offset += by
	t.undo.until = max(t.undo.until-by, 0)
	g.tickDue, g.armed, g.ticked = true, false, 0
	g.host.logger.Info("log time is set back to the clock", "group", uint32(g.id), "by", time.Duration(by)*time.Millisecond)
}

// stepHold describes a group's hold after a large step.
type stepHold struct {
	step  time.Duration // 0 if unknown
	until time.Duration // monotonic time
	term  record.Term
}

// publishHold lets Host.Stepped see the group's hold. A follower goes by the last entry, and counts
// from when it has first seen the hold in this term, because each new leader starts it again.
func (g *Group) publishHold() {
	h, t, last := g.host, &g.time, &g.last
	switch old := atomicptr.Load(&g.stepHold); {
	case g.isReady && t.started && t.clock.Holding():
		atomicptr.Store(&g.stepHold, &stepHold{t.undo.step(), t.clock.heldTil, g.appliedTerm})
	case g.isReady && t.started, !last.stepped && (!last.hold || h.mayRewind() || h.pausedAfterRestore()):
		atomicptr.Store(&g.stepHold, nil)
	case old == nil || old.term != g.appliedTerm || last.undo.step()-old.step > bigStep:
		atomicptr.Store(&g.stepHold, &stepHold{last.undo.step(), h.clock.Mono() + holdTime, g.appliedTerm})
	case last.undo.step() != old.step:
		atomicptr.Store(&g.stepHold, &stepHold{last.undo.step(), old.until, old.term})
	}
}

// step returns the sum of the steps that can still be taken back.
func (u undo) step() time.Duration {
	return time.Duration(max(u.until-undoWindow-u.to, 0)) * time.Millisecond
}

// resetTime rewinds a leader's log time if it is ahead, whatever has caused that.
func (g *Group) resetTime() {
	if !g.isReady || !g.time.started || g.host.trust() != TimeTrusted || !g.host.mayRewind() {
		return
	}
	now, _ := g.logTime()
	if to := record.LogTime(g.host.clock.Now().UnixMilli()); g.time.clock.ahead && 0 < to && to < now {
		g.time.undo = undo{}
		g.rewind(now, to)
		g.time.clock.Release()
		g.publishHold()
		g.loop.touch(g)
	}
}

// reviewTime lets an idle leader notice a change of the time or of its hold.
func (g *Group) reviewTime() {
	if !g.time.started {
		g.startTime()
		g.loop.touch(g)
		return
	}
	now, _ := g.logTime()
	if len(g.inFlight) == 0 && !g.tickDue {
		h := g.nextHeader(now)
		g.tickDue = h.hold != g.last.hold || h.stepped != g.last.stepped || h.offset != g.last.offset
		if h.offset == g.last.offset {
			g.latestTime.Store(int64(now))
		}
	}
	if g.tickDue {
		g.loop.touch(g)
	}
}

// nextHeader returns the header for an entry, given the latest result of logTime.
func (g *Group) nextHeader(now record.LogTime) header {
	t := &g.time
	h := header{stamp: now + t.offset, offset: t.offset, hold: t.hold == FullHold}
	if (t.clock.Holding() || t.undo != undo{}) && g.host.mayRewind() {
		h.stepped, h.undo = t.clock.Holding(), t.undo
	}
	return h
}

// applyHeader notes the header of the entry that is being applied, and returns Entry.Rewound.
func (g *Group) applyHeader(h header) (rewound record.LogTime) {
	h.stamp, rewound = max(h.stamp, g.last.stamp), h.offset-g.last.offset
	g.last = h
	g.latestTime.Store(int64(h.logTime()))
	if rewound > 0 {
		g.rewoundUntil = g.host.clock.Mono() + agreementWait
		g.keepTombstones()
	}
	return rewound
}
