package topic

import "github.com/polylog-mq/polylog/internal/record"

// RewindTime follows log time back to now. Segments count as written no later than now, or
// retention would keep them, and all later ones, until the wrong date. Entry ids are unchanged.
func (s *Partitions) RewindTime(now record.LogTime, fx *Effects) {
	for _, p := range s.All() {
		s.touch(p)
		s.touchSegments(p, p.firstSealed, p.firstSealed+uint64(len(p.sealed)))
		for i := range p.sealed {
			p.sealed[i].limit(now)
		}
		p.active.limit(now)
		if p.compaction.At > now {
			p.compaction.At = now
			fx.Compactions = append(fx.Compactions, p)
		}
		if p.fencing != nil && p.fencing.unfenced > now {
			s.changeFencing(p).unfenced = now
		}
		if p.copy != nil && p.copy.opened > now {
			s.changeCopy(p).opened = now
		}
		if p.ledger != nil {
			s.changeLedger(p).RewindTime(now)
		}
		s.reschedule(p, p.nextLook(now))
	}
}

func (g *segment) limit(now record.LogTime) {
	g.first, g.stamp = min(g.first, int64(now)), min(g.stamp, int64(now))
}
