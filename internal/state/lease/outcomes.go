package lease

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Settle applies a holder's outcome to a lease, and reports whether the holder had that lease.
// Leases end with the term that granted them, unless they are adopted.
func (d *Dispatcher) Settle(h *Holder, id ID, v Outcome) bool {
	at := d.slotOf(h, id)
	if at == 0 {
		return false
	}
	d.applyOutcome(d.leases.remove(at), v)
	return true
}

func (d *Dispatcher) applyOutcome(l lease, v Outcome) {
	d.leasedBytes -= int64(l.size)
	delete(d.adopted, l.offset)
	delete(d.leasedInBackoff, l.offset)
	f := Found{Offset: l.offset, Size: l.size}
	switch {
	case v == Accept:
		d.settleRange(Range{f.Offset, f.Offset}, f.Size)
		d.Gone(f.Offset)
	case d.set.isHeld(l.offset): // new settings have delayed or dead-lettered the record for its previous return
	case v == Reject:
		d.die(f, Rejected, 0)
		d.Gone(f.Offset)
	case v == ReleaseCounted && d.countsReturns():
		d.returnCounted(Return{f.Offset, l.level})
	default:
		d.requeue(l.level, f.Offset, v == ReleaseUnsent)
	}
}

// requeue requeues a record. If the cursor has not reached it yet, because an earlier leader
// leased it, the scan finds it in order.
func (d *Dispatcher) requeue(n uint8, o record.Offset, fresh bool) {
	d.rescan(n)
	delete(d.levels[n].skip, o)
	passed := o < d.levels[n].cursor
	if !d.groupRequeue(o, fresh, passed) && passed {
		d.levels[n].requeued.add(requeued{o, fresh})
	}
}

// RetainOnly releases all of a holder's leases except those in ids. The caller uses it for
// deliveries that the holder's client never received.
func (d *Dispatcher) RetainOnly(h *Holder, ids []ID) {
	kept := make(map[int32]bool, len(ids))
	for _, id := range ids {
		kept[d.slotOf(h, id)] = true
	}
	for at := h.first; at != 0; {
		l := &d.leases.table[at-1]
		next := l.next
		if !kept[at] {
			d.applyOutcome(d.leases.remove(at), Release)
		}
		at = next
	}
}

// End releases all of a holder's leases as counted returns, and ends its
// consumers.
func (d *Dispatcher) End(h *Holder) {
	for len(h.consumers) > 0 {
		d.Remove(h.consumers[0])
	}
	ended := make([]lease, 0, h.leases)
	for h.first != 0 {
		ended = append(ended, d.leases.remove(h.first))
	}
	if fault.On(fault.LoseReturned) {
		return
	}
	// Records that reach their delivery limit are dead-lettered in the order of their returns.
	slices.SortFunc(ended, func(a, b lease) int { return cmp.Compare(a.offset, b.offset) })
	for _, l := range ended {
		d.applyOutcome(l, ReleaseCounted)
	}
}
