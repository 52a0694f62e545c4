package lease

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Discard settles the listed records that are ready, at any position, and returns their
// number. Records that are leased, or about to be, are skipped.
func (d *Dispatcher) Discard(list []Found) (n int64) {
	taken := slices.AppendSeq(d.leases.sorted(), maps.Keys(d.pendingLevels))
	slices.Sort(taken)
	for _, f := range list {
		if _, out := slices.BinarySearch(taken, f.Offset); out || f.Offset >= min(d.set.next, d.txns.admitted) || !d.deliverable(f.Offset) {
			continue
		}
		d.discarding[f.Offset] = struct{}{}
		d.settleRange(Range{f.Offset, f.Offset}, f.Size)
		n++
	}
	return n
}

// notDiscarding returns the first ready offset at or after o that is not being discarded. o
// must be ready.
func (d *Dispatcher) notDiscarding(o record.Offset) record.Offset {
	for len(d.discarding) > 0 {
		if _, yes := d.discarding[o]; !yes {
			break
		}
		o = d.set.NextReady(o + 1)
	}
	return o
}

// EachReady calls yield, in order, with the ranges of records in [from, to) that are neither
// settled nor held. It stops when yield returns false.
func (s *Set) EachReady(from, to record.Offset, yield func(Range) bool) {
	to = min(to, s.next)
	for o := s.NextReady(from); o < to; {
		end := min(s.readyEnd(o), to)
		if !yield(Range{o, end - 1}) {
			return
		}
		o = s.NextReady(end)
	}
}
