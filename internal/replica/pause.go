package replica

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// A backup needs one moment at which it knows where the log of every group ends (ADR 50). It
// asks each leader twice: Pause returns the end of the log, and Unpause checks that it is still
// the same. If all calls of Pause have returned before any call of Unpause, and all checks pass,
// the logs ended there at every moment in between. Holding back proposals only makes that
// likely, so the result does not depend on a timer.

// ErrLogGrew reports that a log has grown, or its term has changed, between Pause and Unpause.
var ErrLogGrew = errors.New("the log has changed during the pause")

// LogEnd is the last index of a leader's log, and the term in which the member leads.
type LogEnd struct {
	Term  record.Term
	Index record.Index
}

// pause is a group's state between Pause and the end of Unpause.
type pause struct {
	timer clock.Timer // not nil while proposals are held back
	// p.done is the callback of an Unpause that waits until p.end is applied.
	end  LogEnd
	done func(error)
}

// Pause holds back new entries until Unpause, but no longer than limit; proposals are queued
// meanwhile. done runs on the group's loop, with the end of the log, ErrNotLeader or ErrStopped.
func (g *Group) Pause(limit time.Duration, done func(LogEnd, error)) {
	ok := g.loop.call(g, func() {
		if !g.isReady {
			done(LogEnd{}, NotLeaderError{g.lead})
			return
		}
		g.endPause()
		var timer clock.Timer
		timer = g.host.clock.AfterFunc(limit, func() {
			g.loop.call(g, func() {
				if g.pause.timer == timer {
					g.endPause()
				}
			})
		})
		g.pause.timer = timer
		done(g.logEnd(), nil)
	})
	if !ok {
		done(LogEnd{}, ErrStopped)
	}
}

// Unpause lets entries flow again. done runs on the group's loop, with nil if the log still had
// the given end, that entry is committed, and a majority confirms that this member still leads.
// Errors: ErrLogGrew, and those of ReadIndex.
func (g *Group) Unpause(end LogEnd, done func(error)) {
	ok := g.loop.call(g, func() {
		g.endPause()
		if !g.isReady || g.logEnd() != end && !fault.On(fault.CutUnchecked) {
			done(ErrLogGrew)
			return
		}
		if earlier := g.pause.done; earlier != nil {
			earlier(ErrUnknown)
		}
		g.pause.end, g.pause.done = end, done
	})
	if !ok {
		done(ErrStopped)
	}
}

func (g *Group) endPause() {
	if t := g.pause.timer; t != nil {
		t.Stop()
		g.pause.timer = nil
	}
}

// logEnd returns the end of the entries that were passed to the store. No later entry has been
// sent to any member.
func (g *Group) logEnd() LogEnd {
	if g.node == nil {
		return LogEnd{g.term, g.sole.last}
	}
	return LogEnd{g.term, max(g.log.end(), g.Applied())}
}

// confirmLogEnd continues an Unpause once its entry is applied, or leadership is lost.
func (g *Group) confirmLogEnd() {
	end, done := g.pause.end, g.pause.done
	leads := func() bool { return g.isReady && g.term == end.Term }
	if leads() && g.Applied() < end.Index {
		return
	}
	g.pause.done = nil
	g.ReadIndex(func(err error) {
		if err == nil && !leads() {
			err = ErrLogGrew
		}
		done(err)
	})
}
