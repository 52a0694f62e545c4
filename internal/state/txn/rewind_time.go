package txn

import "github.com/polylog-mq/polylog/internal/record"

// RewindTime follows log time back to now. Timeouts that began later than that begin again.
func (s *State) RewindTime(now record.LogTime) {
	s.held = 0
	for _, t := range s.sorted() {
		if t.started > now || t.updated > now {
			s.touch(t)
			t.started, t.updated = min(t.started, now), min(t.updated, now)
			s.schedule(t)
		}
	}
}
