package replica

import "github.com/polylog-mq/polylog/internal/lib/clock"

// round delays the next commit briefly, so that the callers just answered can join it.
//
// Synchronous callers tend to split into two halves: one half waits for the current commit,
// while the other half, just answered, sends again and waits for the next commit. If the
// callers are quick, waiting for them lets each commit serve all of them, with half the entries
// and syncs. The loop tries such a wait from time to time, and tries less often after a round
// in which too few proposals arrived in time.
//
// Only Host.Run uses rounds; Step does not.
type round struct {
	// While r.open is set, entries are applied and their callers answered, but nothing is
	// proposed.
	open     bool
	answered int // proposals answered since the last call of r.try
	full     chan struct{}
	timer    clock.Timer
	skip     int // commits to skip before the next round
	skipped  int // the previous value of r.skip, for backoff
}

// try opens a round if the last commit answered enough callers for a round to help, but not so
// many that a commit's cost per caller is already negligible.
func (r *round) try() bool {
	n := r.answered
	r.answered = 0
	if n < leastRound || n > mostRound {
		return false
	}
	if r.skip > 0 {
		r.skip--
		return false
	}
	r.open = true
	return true
}

// filled updates the backoff according to whether enough proposals arrived during a round.
func (r *round) filled(yes bool) {
	if yes {
		r.skip, r.skipped = 0, 0
		return
	}
	r.skipped = min(max(2*r.skipped, 1), mostSkipped)
	r.skip = r.skipped
}

// stepRound is like l.step, but then waits for the callers that it has answered, if they are
// likely to send again at once.
func (l *loop) stepRound() bool {
	r := &l.round
	if !r.try() {
		return l.step()
	}
	worked := l.step()
	r.open = false
	if n := r.answered; n >= leastRound && n <= mostRound {
		r.filled(l.await(n - n/8))
	}
	return l.step() || worked
}

// await waits until n events are in the inbox, but no longer than roundTime. It reports whether
// at least n/2 events have arrived.
func (l *loop) await(n int) bool {
	select {
	case <-l.round.full: // stale signal from a late timer
	default:
	}
	l.inbox.Lock()
	enough := len(l.inbox.events) >= n
	if !enough {
		l.inbox.wanted = n
	}
	l.inbox.Unlock()
	if enough {
		return true
	}
	if l.round.timer == nil {
		l.round.timer = l.host.clock.AfterFunc(roundTime, func() { signal(l.round.full) })
	} else {
		l.round.timer.Reset(roundTime)
	}
	<-l.round.full
	l.round.timer.Stop()
	l.inbox.Lock()
	defer l.inbox.Unlock()
	l.inbox.wanted = 0
	return len(l.inbox.events) >= n/2
}
