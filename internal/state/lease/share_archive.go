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
	for _, r := range x.archived() {
		s.sets.unsettle(x.set, r)
		x.ready = min(x.ready, r.First)
	}
	for _, k := range slices.Sorted(maps.Keys(x.archive.chunks)) {
		s.sets.chunk(x.archive, k) // marks its page as changed
		delete(x.archive.chunks, k)
	}
	x.archive.held = 0
	if n > 0 && s.sets.accounting {
		s.sets.changeLedger(x.set).Redrive(n, x.set.next)
	}
	return n
}

// archived returns the archived records in ascending order.
func (x *Share) archived() (all []Range) {
	for _, k := range slices.Sorted(maps.Keys(x.archive.chunks)) {
		base := record.Offset(k) << chunkBits
		x.archive.chunks[k].held.each(func(in span) { all = append(all, Range{base + record.Offset(in.lo), base + record.Offset(in.hi)}) })
	}
	return all
}

// seek replaces a share. The records from its new start on are delivered again, so only those below it need to
// keep their dead letters and their place in the archive.
func (s *Shares) seek(c *SeekShare, changed func(*Share)) error {
	start, end, _ := s.bounds(c.Partition)
	to := min(max(c.To, start), end)
	var archived []Range
	if old := s.Lookup(c.ShareKey); old != nil {
		if slices.ContainsFunc(old.set.deadLettering.list, func(d Dead) bool { return start <= d.Offset && d.Offset < to }) {
			return ErrLettersWait
		}
		archived = old.archived()
	}
	if err := s.open(&OpenShare{ShareKey: c.ShareKey, From: to, Reset: true}, changed); err != nil {
		return err
	}
	x := s.Lookup(c.ShareKey)
	for _, r := range archived {
		r = Range{max(r.First, start, to-maxRedriveDistance), min(r.Last, to-1)}
		if r.First <= r.Last {
			x.archive.firstUnsettled = min(x.archive.firstUnsettled, r.First) // open has marked the set as changed
			s.sets.holdRange(x.archive, r)
		}
	}
	return nil
}
