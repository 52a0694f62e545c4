package group

import "github.com/polylog-mq/polylog/internal/record"

// RewindTime follows log time back to now. Rebalances get their whole timeouts again, and offsets
// count as committed no later than now.
func (s *State) RewindTime(now record.LogTime) {
	s.held = 0
	for _, g := range s.sorted() {
		s.touch(g)
		g.since, g.cause.At = min(g.since, now), min(g.cause.At, now)
		g.resume(now, s.settings.InitialDelay)
		if g.held(now + HoldTime) {
			s.setHold(g, hold{g.hold.token, now + HoldTime})
		}
		s.rewindTxns(now, g)
		s.changeMissed(g, func(_ record.TopicID, _ int32, m *missedCount) { m.at = min(m.at, now) })
		for _, o := range g.sortedOffsets() {
			if o.at <= now {
				continue
			}
			s.touchOffsets(g, o.page)
			if o.expires != never {
				o.expires -= o.at - now
			}
			o.at = now
		}
		g.review = true
		s.schedule(g)
	}
}

// rewindTxns must precede the change of the committed offsets, because their times say whether they
// have superseded a pending offset.
func (s *State) rewindTxns(now record.LogTime, g *group) {
	for _, t := range g.sortedTxns() {
		s.touchTxn(g, t.producer)
		t.at = min(t.at, now)
		for i := range t.offsets {
			if p := &t.offsets[i]; g.supersedes(p) {
				p.at = min(p.at, now-1)
			} else {
				p.at = min(p.at, now)
			}
		}
	}
}
