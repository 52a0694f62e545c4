package txn

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/record"
)

// schedule updates t's deadline. Call it after every phase change.
func (s *State) schedule(t *txn) {
	if t.timed {
		s.timeouts.Remove(t)
	} else {
		s.expiries.Remove(t)
	}
	switch t.timed = t.phase == Ongoing; {
	case t.timed:
		t.due = t.started + record.LogTime(t.timeout)
		s.timeouts.Set(t)
	case !t.phase.deciding():
		t.due = t.updated + ExpiryMs
		s.expiries.Set(t)
	}
}

// NextDeadline returns when the next Tick has something to do.
func (s *State) NextDeadline() (at record.LogTime, ok bool) {
	if s.expiries.Len() > 0 {
		at, ok = max(s.expiries.First().due, s.held), true
	}
	if s.timeouts.Len() > 0 && (!ok || s.timeouts.First().due < at) {
		return s.timeouts.First().due, true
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
			s.expiries.Remove(t)
			delete(s.ids, t.id)
		}
	}
}

// firstDue returns the transactional id with the earliest deadline, or nil. If hold is set, it
// considers only transaction timeouts, and not the expiry of idle ids.
func (s *State) firstDue(hold bool) (first *txn) {
	if !hold && s.expiries.Len() > 0 {
		first = s.expiries.First()
	}
	if s.timeouts.Len() > 0 && (first == nil || s.timeouts.First().Before(first)) {
		return s.timeouts.First()
	}
	return first
}

// Before orders by deadline, then by id, so that the ids a bounded tick visits do not depend on
// insertion order.
func (t *txn) Before(o *txn) bool {
	return cmp.Or(cmp.Compare(t.due, o.due), cmp.Compare(t.id, o.id)) < 0
}
