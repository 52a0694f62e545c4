package lease

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Discard settles the listed records that are ready, at any position, and returns their
// number. Records that are leased, or about to be, are skipped.
func (d *Dispatcher) Discard(list []Found, why removal.Reason) (n int64) {
	unleased := d.unleasedTest()
	for _, f := range list {
		if unleased(f.Offset) {
			d.discarding[f.Offset] = struct{}{}
			d.remove(Range{f.Offset, f.Offset}, f.Size, why)
			n++
		}
	}
	return n
}

// Unleased returns those of the offsets that Discard would settle now.
func (d *Dispatcher) Unleased(offsets []record.Offset) []record.Offset {
	unleased := d.unleasedTest()
	return slices.DeleteFunc(slices.Clone(offsets), func(o record.Offset) bool { return !unleased(o) })
}

// unleasedTest returns a function that reports whether a record is ready and not leased. The
// function is valid until the leases change.
func (d *Dispatcher) unleasedTest() func(record.Offset) bool {
	taken := slices.AppendSeq(d.leases.sorted(), maps.Keys(d.pendingLevels))
	slices.Sort(taken)
	return func(o record.Offset) bool {
		_, leased := slices.BinarySearch(taken, o)
		return !leased && o < min(d.set.next, d.txns.admitted) && d.deliverable(o)
	}
}

// InFlight returns, in order, the offsets in [from, to) that have a lease or a timed lease.
func (d *Dispatcher) InFlight(from, to record.Offset) (list []record.Offset) {
	for i := range d.leases.table {
		if l := &d.leases.table[i]; l.holder != nil && from <= l.offset && l.offset < to {
			list = append(list, l.offset)
		}
	}
	d.set.TimedLeases(from, func(l *TimedLease) bool {
		if l.Offset < to && !l.Over {
			list = append(list, l.Offset)
		}
		return l.Offset < to
	})
	slices.Sort(list)
	return slices.Compact(list)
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
