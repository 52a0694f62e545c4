package txn

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
)

// schedule updates t's deadline. Call it after every phase change.
func (s *State) schedule(t *txn) {
	if t.timed {
		deadline.Remove(&s.timeouts, t)
	} else {
		deadline.Remove(&s.expiries, t)
	}
	t.timed = t.phase == Ongoing
	switch {
	case t.timed:
		t.due = t.started + record.LogTime(t.timeout)
		deadline.Set(&s.timeouts, t)
	case !t.phase.deciding():
		t.due = t.updated + ExpiryMs
		deadline.Set(&s.expiries, t)
	}
}

// NextDeadline returns when the next Tick has something to do.
func (s *State) NextDeadline() (at record.LogTime, ok bool) {
	if deadline.Len(&s.expiries) > 0 {
		at, ok = max(deadline.First(&s.expiries).due, s.held), true
	}
	if deadline.Len(&s.timeouts) > 0 && (!ok || deadline.First(&s.timeouts).due < at) {
		return deadline.First(&s.timeouts).due, true
	}
	return at, ok
}

// Tick aborts timed-out transactions and expires transactional ids that have been unused for
// seven days, a bounded number per call. If hold is set, no id expires. It must be called after
// the commands of every entry.
func (s *State) Tick(now record.LogTime, hold bool, fx *Effects) {
	if hold {
		s.held = now + holdPause
	}
	for range maxTick {
		switch t := s.firstDue(hold); {
		case t == nil || t.due > now:
			return
		case t.timed:
			s.fence(now, t, fx)
		default:
			s.touch(t)
			deadline.Remove(&s.expiries, t)
			delete(s.ids, t.id)
		}
	}
}

// firstDue returns the transactional id with the earliest deadline, or nil. If hold is set, it
// considers only transaction timeouts, and not the expiry of idle ids.
func (s *State) firstDue(hold bool) (first *txn) {
	if !hold && deadline.Len(&s.expiries) > 0 {
		first = deadline.First(&s.expiries)
	}
	if deadline.Len(&s.timeouts) > 0 && (first == nil || deadline.First(&s.timeouts).Before(first)) {
		return deadline.First(&s.timeouts)
	}
	return first
}

// Before orders by deadline, then by id, so that the ids a bounded tick visits do not depend on
// insertion order.
func (t *txn) Before(o *txn) bool {
	return cmp.Or(cmp.Compare(t.due, o.due), cmp.Compare(t.id, o.id)) < 0
}
