package exec

import "math"

// confirmation protects the watermark from chained senders that are idle. Their rows may wait in a writer that is
// slow or paused, of which the mark knows nothing. So the watermark passes such a sender only up to a time that
// was due before a barrier, once the sender has reached that barrier and is still idle.
type confirmation struct {
	// wanted is the watermark if all idleness is trusted, and flushGoal its value at the last flush.
	wanted, flushGoal int64
	// If pending is set, goal waits for ends: the offsets of the first barrier seen from the number awaited on.
	pending bool
	goal    int64
	awaited int
	ends    []SourceOffset
	// startedAt is the clock's time at which the last goal was set, and dueAt when the next one is, or Never.
	startedAt, dueAt int64
}

func (in *inbox) needsConfirmation() bool { return in.mark.chained && !in.timeless && !in.holdsBack() }

// confirmedTime returns how far the idle chained senders let the watermark rise.
func (s *inboxes) confirmedTime() int64 {
	limit := int64(math.MaxInt64)
	for _, in := range s.all {
		if in.needsConfirmation() && !s.clock.frozen {
			limit = min(limit, max(in.mark.time, in.confirmed))
		}
	}
	return limit
}

// confirm returns as much of a watermark as is confirmed, and works on confirming the rest.
func (s *inboxes) confirm(wanted int64) int64 {
	f, now := &s.confirmation, s.c.now
	f.wanted, f.dueAt = wanted, Never
	s.awaitConfirmation()
	if limit := s.confirmedTime(); f.pending || wanted <= max(limit, s.clock.watermark) {
		return min(wanted, limit)
	}
	interval := int64(markInterval)
	if s.clock.idleSince != Never { // this watermark never stops moving
		interval = sendersClockSleep
	}
	if now < f.startedAt+interval && !s.c.config.ClockStands {
		f.dueAt = f.startedAt + interval
	} else {
		f.pending, f.goal, f.awaited, f.ends, f.startedAt = true, wanted, s.resumption.ends.nextBarrier(), nil, now
		s.awaitConfirmation()
	}
	return min(wanted, s.confirmedTime())
}

func (s *inboxes) awaitConfirmation() {
	f, m := &s.confirmation, s.resumption.ends
	if !f.pending {
		return
	}
	if f.ends == nil {
		if !m.await(f.awaited) {
			return
		}
		f.ends = m.barrier.ends
	}
	f.pending = false
	for _, in := range s.all {
		switch {
		case !in.needsConfirmation():
		case m.hasReached(in, f.ends):
			in.confirmed = f.goal
		default:
			f.pending = true
		}
	}
}

// asking reports whether the task waits for end offsets.
func (f *confirmation) asking() bool { return f.pending && f.ends == nil }
