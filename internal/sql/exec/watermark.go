package exec

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// watermarkClock computes a task's watermark from the marks of its senders.
type watermarkClock struct {
	c         *taskContext
	watermark int64
	// frozen is set in a query over history, whose watermark moves only when all senders are done.
	frozen bool
	// idleTimeout is the IdleTimeout of the stage's join or aggregate.
	idleTimeout int64
	// idleSince is the clock's time since which all senders have been idle, or Never. idleBase is
	// the watermark that their marks give.
	idleSince, idleBase int64
	// heldByClock means that all senders are idle, and that one of them is ahead of the present.
	heldByClock bool
}

func newWatermarkClock(c *taskContext) watermarkClock {
	return watermarkClock{c: c, watermark: noTime, frozen: c.bounded(), idleTimeout: idleTimeout(c.stage), idleSince: Never}
}

func idleTimeout(s *plan.Stage) int64 {
	switch {
	case s.Join != nil:
		return s.Join.IdleTimeout
	case len(s.Steps) > 0 && s.Steps[0].Aggregate != nil:
		return s.Steps[0].Aggregate.IdleTimeout
	}
	return 0
}

// bounded reports whether the query ends at the end of its input.
func (c *taskContext) bounded() bool { return c.plan.Mode == plan.History || c.plan.Mode == plan.Pull }

// read returns the watermark that the marks and the clock give, which may be below w.watermark.
func (w *watermarkClock) read(all []*inbox) int64 {
	highest, idle, done := int64(noTime), true, true
	for _, in := range all {
		idle, done = idle && !in.holdsBack(), done && in.mark.done
		if !in.timeless {
			highest = max(highest, in.mark.time)
		}
	}
	reached := min(highest, w.lowestBesides(all, nil))
	w.heldByClock = idle && !w.frozen && reached < highest
	switch now := w.c.now; {
	case w.frozen && done:
		return endOfTime
	case w.frozen:
		return noTime
	case !idle:
		w.idleSince = Never
		return reached
	case w.idleTimeout == 0 || reached == noTime:
		return reached
	case w.idleSince == Never || reached > w.watermark:
		w.idleSince, w.idleBase = now, max(reached, w.watermark)
		return reached
	default:
		ran := max(0, now-w.idleSince-w.idleTimeout)
		return w.idleBase + ran - ran%clockInterval
	}
}

// lowestBesides returns the lowest stream time of the senders, except one.
func (w *watermarkClock) lowestBesides(all []*inbox, except *inbox) int64 {
	lowest := int64(math.MaxInt64)
	for _, in := range all {
		switch {
		case in == except || in.timeless:
		case in.holdsBack():
			lowest = min(lowest, in.mark.time)
		default:
			lowest = min(lowest, idleTime(in.mark.time, w.c.now))
		}
	}
	return lowest
}

// idleTime returns the time that an idle sender counts as having reached: at least the present, because its next
// rows are likely to be current.
func idleTime(streamTime, now int64) int64 { return max(streamTime, now-now%clockInterval) }

// wakeAt returns when the clock should next move the watermark, or Never. Each move costs a commit, so
// the task sleeps until its operator has results, but not for long if later stages follow its watermark.
func (w *watermarkClock) wakeAt(op operator) int64 {
	if w.heldByClock {
		return w.c.now + sendersClockSleep
	}
	if w.idleSince == Never {
		return Never
	}
	sleep := int64(longestClockSleep)
	if w.c.stage.Exchange != nil {
		sleep = sendersClockSleep
	}
	if o, ok := op.(waiter); ok {
		sleep = min(sleep, o.dueAt()-max(w.watermark, 0))
	}
	return max(w.idleSince+w.idleTimeout, w.c.now) + max(sleep-sleep%clockInterval, clockInterval)
}
