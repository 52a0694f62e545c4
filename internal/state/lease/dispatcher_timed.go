package lease

import "github.com/polylog-mq/polylog/internal/record"

// SettleResult is the result of settling or extending a timed lease.
type SettleResult uint8

// The possible results.
const (
	// Valid: the operation takes effect once it is logged.
	Valid SettleResult = iota
	// WasSettled: the record was settled before.
	WasSettled
	// WasExpired: the lease has expired, and the operation needs an active one.
	WasExpired
	// WasLost: the record has gone to another receiver, or this lease never existed.
	WasLost
)

// GrantTimed leases the record to an owner without a session. The lease lasts ms milliseconds
// or, if ms is negative, until another owner claims it. It is valid once the Change is applied
// and Holds confirms it.
func (d *Dispatcher) GrantTimed(w Want, f Found, owner string, ms int64) Grant {
	g := d.grant(w, f)
	if l := d.set.TimedLease(f.Offset); l != nil {
		g.First = l.First
	}
	d.advancePast(w, f)
	g.Lease.Counter = d.leases.number()
	d.unreported.TimedLeases = append(d.unreported.TimedLeases, TimedLeaseChange{
		What: TimedGrant, Offset: f.Offset, New: g.Lease.Counter, Owner: owner, For: ms, Priority: w.Priority, Group: f.Group, Size: f.Size,
	})
	d.pending++
	d.grants++
	d.granting[f.Offset] = g.Lease.Counter
	d.grantingBytes += int64(f.Size)
	d.groupAcquire(f.Group, f.Offset)
	return g
}

// timedLeaseApplied notes that a TimedLeaseChange was applied.
func (d *Dispatcher) timedLeaseApplied(c *TimedLeaseChange) {
	switch c.What {
	case TimedGrant:
		d.grants--
		d.grantingBytes -= int64(c.Size)
		delete(d.granting, c.Offset)
	case Claim:
		delete(d.granting, c.Offset)
	case Forget:
		delete(d.forgetting, c.Offset)
	default:
	}
}

// forgetTimedLease logs the removal of a record's expired timed lease when a session gets the
// record.
func (d *Dispatcher) forgetTimedLease(o record.Offset) {
	if l := d.set.TimedLease(o); l != nil {
		d.unreported.TimedLeases = append(d.unreported.TimedLeases, TimedLeaseChange{What: Forget, Offset: o, Term: l.Term, Counter: l.Counter})
		d.forgetting[o] = struct{}{}
	}
}

// timedLease returns the timed lease with this id, and Valid or the reason why it is not
// active.
func (d *Dispatcher) timedLease(id ID) (*TimedLease, SettleResult) {
	l := d.set.TimedLease(id.Offset)
	_, lending := d.granting[id.Offset]
	_, forgetting := d.forgetting[id.Offset]
	switch {
	case d.set.Settled(id.Offset):
		return nil, WasSettled
	case lending || forgetting || l == nil || l.Term != id.Term || l.Counter != id.Counter:
		return nil, WasLost
	case l.Over:
		return l, WasExpired
	}
	return l, Valid
}

// Holds reports whether a holder's lease, or a timed lease if h is nil, is still active.
func (d *Dispatcher) Holds(h *Holder, id ID) bool {
	if h != nil {
		return d.slotOf(h, id) != 0
	}
	l := d.set.TimedLease(id.Offset)
	return l != nil && !l.Over && l.Term == id.Term && l.Counter == id.Counter
}

// SettleTimedLease applies an outcome to a timed lease. Accept and Reject also apply to an
// expired lease, unless strict is set or the record was given to another receiver.
func (d *Dispatcher) SettleTimedLease(id ID, v Outcome, strict bool) SettleResult {
	_, o := d.timedLease(id)
	if o == WasExpired && !strict && (v == Accept || v == Reject) {
		o = Valid
	}
	if o == Valid {
		d.unreported.TimedLeases = append(d.unreported.TimedLeases, TimedLeaseChange{
			What: Settle, Offset: id.Offset, Term: id.Term, Counter: id.Counter, Outcome: v,
		})
	}
	return o
}

// AcceptLater accepts the timed lease that has superseded id, even if it has expired or is still being
// granted, and reports whether there is one. It has no effect if an earlier change ends that lease.
func (d *Dispatcher) AcceptLater(id ID) bool {
	later := id
	_, forgetting := d.forgetting[id.Offset]
	if counter, ok := d.granting[id.Offset]; ok {
		later.Term, later.Counter = d.term, counter
	} else if l := d.set.TimedLease(id.Offset); l != nil && !forgetting {
		later = l.ID
	}
	if id.Compare(later) >= 0 {
		return false
	}
	d.unreported.TimedLeases = append(d.unreported.TimedLeases, TimedLeaseChange{
		What: Settle, Offset: id.Offset, Term: later.Term, Counter: later.Counter, Outcome: Accept,
	})
	return true
}

// AcceptUnleased settles a record as acknowledged if it is ready and not leased, and reports whether it was.
func (d *Dispatcher) AcceptUnleased(f Found) bool {
	if !d.unleasedTest()(f.Offset) {
		return false
	}
	d.discarding[f.Offset] = struct{}{}
	d.settleRange(Range{f.Offset, f.Offset}, f.Size)
	return true
}

// ExtendTimedLease makes a timed lease expire ms milliseconds after the change is applied. If
// ms is negative, the lease lasts until it is claimed. If ms is 0, the record is requeued,
// which counts as a return.
func (d *Dispatcher) ExtendTimedLease(id ID, ms int64) SettleResult {
	_, o := d.timedLease(id)
	if o == Valid {
		d.unreported.TimedLeases = append(d.unreported.TimedLeases, TimedLeaseChange{
			What: Extend, Offset: id.Offset, Term: id.Term, Counter: id.Counter, For: ms,
		})
	}
	return o
}

// Claim transfers a timed lease, even an expired one, to another owner, using c's Owner, For,
// Idle and Attempts. It reports false if the record is being given to another receiver, or if
// the lease has expired in a grouped set.
func (d *Dispatcher) Claim(l *TimedLease, c TimedLeaseChange) (Grant, bool) {
	_, busy := d.granting[l.Offset]
	if _, forgetting := d.forgetting[l.Offset]; busy || forgetting || l.Over && d.set.settings.Grouped {
		return Grant{}, false
	}
	c.What, c.Offset, c.Term, c.Counter, c.New = Claim, l.Offset, l.Term, l.Counter, d.leases.number()
	d.unreported.TimedLeases = append(d.unreported.TimedLeases, c)
	d.granting[l.Offset] = c.New
	g := Grant{Lease: ID{d.set.id, l.Offset, d.term, c.New}, Redelivered: true, Attempts: d.set.Attempts(l.Offset)}
	switch {
	case c.Attempts >= 0:
		g.Attempts = c.Attempts
	case c.Attempts == CountUp:
		g.Attempts++
	}
	return g, true
}
