package lease

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Phase says where a record is. The numbers are sent between nodes.
type Phase uint8

// The phases.
const (
	// PhaseUnknown is that of an offset which the set cannot judge, such as one in an open transaction.
	PhaseUnknown Phase = iota
	PhaseReady
	PhaseDelayed
	PhaseInFlight
	PhaseDeadLettering
	PhaseAcknowledged
	PhaseRemoved
	// PhaseSettled means acknowledged or removed: the history does not say which.
	PhaseSettled
	// Phases is the number of phases.
	Phases
)

// Status is the state of one record.
type Status struct {
	Phase Phase
	// Holder has the record, if it is in flight in a session. Until is the deadline of a timed lease.
	Holder *Holder
	Until  record.LogTime
	// Removal is the history's range that contains a removed record.
	Removal removal.Range
	// MayBeEmpty is set with PhaseAcknowledged if the set also has offsets that never held a message.
	// The history omits those too, so the phase is right only for an offset that is known to have had one.
	MayBeEmpty bool
}

// Holders returns the sessions that hold the records at some offsets, nil for the other records.
func (d *Dispatcher) Holders(offsets []record.Offset) []*Holder {
	byOffset := make(map[record.Offset]*Holder, len(offsets))
	for _, o := range offsets {
		byOffset[o] = nil
	}
	for i := range d.leases.table {
		if l := &d.leases.table[i]; l.holder != nil {
			if _, wanted := byOffset[l.offset]; wanted {
				byOffset[l.offset] = l.holder
			}
		}
	}
	holders := make([]*Holder, len(offsets))
	for i, o := range offsets {
		holders[i] = byOffset[o]
	}
	return holders
}

// Statuses returns the states of the records at some offsets of a dispatcher's set.
//
// A record whose outcome is not yet applied has no lease and looks ready. So holders must be an earlier
// result of Dispatcher.Holders, and all outcomes up to that call must have been applied. Each status then
// was true at some moment between the two calls.
func (s *State) Statuses(d *Dispatcher, offsets []record.Offset, holders []*Holder) []Status {
	set := d.set
	account, counted := s.Account(set)
	all := make([]Status, len(offsets))
	for i, o := range offsets {
		x := &all[i]
		switch l := set.TimedLease(o); {
		case o >= set.next:
		case set.Settled(o) && counted:
			*x = settledStatus(&account.History, o)
			x.MayBeEmpty = account.Received != int64(set.next)
		case set.Settled(o):
			x.Phase = PhaseSettled
		case set.isHeld(o) && slices.ContainsFunc(set.deadLettering.list, func(dead Dead) bool { return dead.Offset == o }):
			x.Phase = PhaseDeadLettering
		case l != nil && !l.Over:
			x.Phase, x.Until = PhaseInFlight, l.Until
		case holders[i] != nil:
			x.Phase, x.Holder = PhaseInFlight, holders[i]
		case o >= d.Admitted() || slices.ContainsFunc(d.txns.gaps, func(r Range) bool { return r.First <= o && o <= r.Last }):
		case set.isHeld(o):
			x.Phase = PhaseDelayed
		default:
			x.Phase = PhaseReady
		}
	}
	return all
}

func settledStatus(h *removal.History, o record.Offset) Status {
	if r, listed := h.Find(o); listed {
		return Status{Phase: PhaseRemoved, Removal: r}
	}
	if o >= h.CompleteFrom || fault.On(fault.EvictedMeansAcknowledged) {
		return Status{Phase: PhaseAcknowledged}
	}
	return Status{Phase: PhaseSettled}
}
