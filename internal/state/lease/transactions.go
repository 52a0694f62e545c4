package lease

import (
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// A Set counts offsets, and knows nothing of Kafka's transactions. The Dispatcher keeps the
// records of open transactions from consumers and out of its counts, and settles transaction
// markers and aborted records as offsets without a message:
//
//	          admitted               stable                 Set.Next
//	deliverable  |  may contain gaps   |  withheld, not ready  |

// Gap is a range of offsets that hold a transaction marker or aborted records.
type Gap struct {
	Range
	// Bytes is the size of the aborted records' bodies.
	Bytes int64
}

// transactions is the dispatcher's view of Kafka's transactions. Invariant: t.admitted <=
// t.stable. Both offsets are math.MaxInt64 until they are first set.
type transactions struct {
	admitted, stable record.Offset
	// withheldBytes is the total body size of the records at or above the offset t.stable.
	withheldBytes int64
	// gaps are the gaps that unapplied changes will settle, ascending.
	gaps []Range
}

// Withhold sets the offset from which records wait for an open transaction, and the size of
// their bodies.
func (d *Dispatcher) Withhold(stable record.Offset, bytes int64) {
	d.txns.stable, d.txns.withheldBytes = stable, bytes
}

// Withheld returns the number of records that would be ready but for an open transaction, and
// the size of their bodies. The number includes the transaction markers among them.
func (d *Dispatcher) Withheld() (records, bytes int64) {
	if d.txns.stable >= d.set.next {
		return 0, 0
	}
	d.set.EachReady(d.txns.stable, d.set.next, func(r Range) bool {
		records += r.Len()
		return true
	})
	return records, d.txns.withheldBytes
}

// Admitted returns the offset below which records are deliverable.
func (d *Dispatcher) Admitted() record.Offset { return d.txns.admitted }

// Admit makes the records below the given offset deliverable, and settles the gaps. The gaps
// must be ascending, and lie between Admitted and that offset. The offset must not exceed
// Set.Next.
func (d *Dispatcher) Admit(to record.Offset, gaps []Gap) {
	for _, g := range gaps {
		g.First = d.set.nextUnsettled(g.First)
		if g.First > g.Last {
			continue
		}
		d.txns.gaps = append(d.txns.gaps, g.Range)
		d.remove(g.Range, 0, removal.NoMessage)
		d.unreported.Bytes += g.Bytes
		d.pendingBytes += g.Bytes
	}
	d.txns.admitted = to
	d.Appended(0, to-1)
	for n := range d.levels {
		if l := &d.levels[n]; l.cursor < l.high {
			d.rescan(uint8(n))
		}
	}
}

// skipGap returns the offset after the gap that contains o, or o if no gap does.
func (t *transactions) skipGap(o record.Offset) record.Offset {
	i := sort.Search(len(t.gaps), func(i int) bool { return t.gaps[i].Last >= o })
	if i < len(t.gaps) && t.gaps[i].First <= o {
		return t.gaps[i].Last + 1
	}
	return o
}

// forgetSettledGaps drops the gaps whose change has been applied.
func (d *Dispatcher) forgetSettledGaps() {
	t := &d.txns
	if i := slices.IndexFunc(t.gaps, func(r Range) bool { return d.set.nextUnsettled(r.First) <= r.Last }); i >= 0 {
		t.gaps = t.gaps[i:]
	} else {
		t.gaps = nil
	}
}
