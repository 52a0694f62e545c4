package lease

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// archive remembers a record that was rejected or reached the delivery limit, for a redrive.
func (s *Shares) archive(x *Share, o record.Offset) {
	if o >= x.archive.firstUnsettled {
		s.sets.holdRange(x.archive, Range{o, o})
	}
}

// settleDead settles the records whose dead letters have been sent.
func (s *Shares) settleDead(now record.LogTime, x *Share, c *SettleLetters) {
	for x.set.DeadLettering() > 0 && x.set.deadLettering.list[0].Number <= c.Through {
		d := x.set.deadLettering.list[0]
		s.sets.SettleDead(now, x.set, d.Number, 0, c.deliveryOf(d.Number))
		s.archive(x, d.Offset)
	}
}

// redrive makes the archived records available again, with no delivery counted, and
// returns how many they are.
func (s *Shares) redrive(x *Share) int64 {
	n := x.archive.held
	for _, k := range slices.Sorted(maps.Keys(x.archive.chunks)) {
		base := record.Offset(k) << chunkBits
		s.sets.chunk(x.archive, k).held.each(func(in span) {
			r := Range{base + record.Offset(in.lo), base + record.Offset(in.hi)}
			s.sets.unsettle(x.set, r)
			x.ready = min(x.ready, r.First)
		})
		delete(x.archive.chunks, k)
	}
	if x.archive.held = 0; n > 0 && s.sets.accounting {
		s.sets.changeLedger(x.set).Redrive(n, x.set.next)
	}
	return n
}
