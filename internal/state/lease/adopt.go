package lease

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Held describes a lease well enough for another leader to adopt it without reading
// the record.
type Held struct {
	ID
	// Size and Group are as in Found.
	Size     int32
	Group    uint64
	Priority uint8
	// Attempts is how often the record had been returned when the lease was given.
	Attempts int32
}

// adoption is a lease of an earlier leader. Its holder keeps using the old id.
type adoption struct {
	id ID
	at int32 // slot in the lease table, plus 1
}

// Compare orders the ids of one partition by when the leases were given.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Term, other.Term), cmp.Compare(id.Counter, other.Counter))
}

// Adopt takes over a lease from an earlier leader. It returns false if the record has been
// settled or returned since, or is already adopted. If a record has two leases, the caller
// offers the newer one first. Adopt must precede the first Next.
//
// A lease can show returns that the earlier leader did not get into the log. Adopt logs those.
func (d *Dispatcher) Adopt(h *Holder, x Held) bool {
	o := x.Offset
	if _, taken := d.adopted[o]; taken || x.Term >= d.term || int(x.Priority) >= len(d.levels) || d.leases.full() {
		return false
	}
	l := &d.levels[x.Priority]
	if o < l.cursor || o >= l.deliveredBefore || !d.deliverable(o) {
		return false
	}
	logged := d.set.Attempts(o)
	if x.Attempts < logged || x.Attempts > maxAttempts || x.Attempts > logged && !d.set.settings.requeuesAtOnce(x.Attempts) {
		return false
	}
	for n := logged + 1; n <= x.Attempts; n++ {
		d.reportEarlyReturn(Return{o, x.Priority}, n)
	}
	if d.adopted == nil {
		d.adopted = map[record.Offset]adoption{}
	}
	if l.skip == nil {
		l.skip = map[record.Offset]bool{}
	}
	d.leases.add(h, o, x.Priority, x.Size)
	d.adopted[o], l.skip[o] = adoption{x.ID, h.first}, true
	d.leasedBytes += int64(x.Size)
	d.forgetTimedLease(o)
	d.groupAcquire(x.Group, o)
	return true
}

// slotOf returns the slot plus 1 of a holder's lease, 0 if it has no such lease.
func (d *Dispatcher) slotOf(h *Holder, id ID) int32 {
	if id.Term == d.term {
		return d.leases.find(h, id.Counter)
	}
	if a, ok := d.adopted[id.Offset]; ok && a.id == id && d.leases.table[a.at-1].holder == h {
		return a.at
	}
	return 0
}

// Describe returns one lease of a holder, and false if it has no such lease.
func (d *Dispatcher) Describe(h *Holder, id ID) (Held, bool) {
	at := d.slotOf(h, id)
	if at == 0 {
		return Held{}, false
	}
	return d.describe(&d.leases.table[at-1]), true
}

// HeldBy returns all leases of a holder.
func (d *Dispatcher) HeldBy(h *Holder) (all []Held) {
	for at := h.first; at != 0; at = d.leases.table[at-1].next {
		all = append(all, d.describe(&d.leases.table[at-1]))
	}
	return all
}

func (d *Dispatcher) describe(l *lease) Held {
	x := Held{
		ID: ID{d.set.id, l.offset, d.term, l.number}, Size: l.size, Priority: l.level,
		Group: cmp.Or(d.groups.of[l.offset], d.fair.tenantOf[l.offset]), Attempts: d.Attempts(l.offset),
	}
	if a, ok := d.adopted[l.offset]; ok {
		x.ID = a.id
	}
	return x
}

// Promote makes x, which must be one of the dispatcher's consumers, the single active consumer.
func (d *Dispatcher) Promote(x *Consumer) {
	c := &d.consumers
	was := c.all[0]
	copy(c.all[1:], c.all[:slices.Index(c.all, x)])
	c.all[0] = x
	c.updateEligibility(was)
	c.updateEligibility(x)
}

// ShrinkWindow lowers the delivery window, the logged limit up to which records may be
// delivered, to the records delivered so far. It is called before a planned leader change, so
// that the next leader does not flag undelivered records as redelivered. Unlike Stop, it also
// gives up the part of the window beyond the log end, and deliveries can resume once the lower
// limit is applied.
func (d *Dispatcher) ShrinkWindow() {
	for i := range d.levels {
		n, l := uint8(i), &d.levels[i]
		if went := max(l.cursor, l.deliveredBefore); went < max(d.set.Marked(n), l.requestedMark) && !d.Strict() {
			d.unreported.Marks = append(d.unreported.Marks, Mark{n, went + 1}, Mark{n, went}) // see Change.Marks
			l.requestedMark, d.shrinking = 0, true
		}
	}
}
