package lease

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// A record leaves a set through State.settle if it is acknowledged, and otherwise through State.remove, which
// enters it in the set's ledger. The first reason wins. A set has no ledger until it needs one.

// Removal is records that a Change settles without an acknowledgement.
type Removal struct {
	Range
	Reason removal.Reason
}

// Delivery is what became of a dead letter. The zero value means that it is not known.
type Delivery struct {
	Outcome removal.Outcome
	// Target is the first partition that appended the dead letter, or 0.
	Target record.PartitionID
}

// DeliveredTo returns the Delivery of a dead letter that a partition has appended.
func DeliveredTo(target record.PartitionID) Delivery { return Delivery{removal.DeadLettered, target} }

// Undelivered returns the Delivery of a dead letter that has reached no target under these settings.
func (s *Settings) Undelivered() Delivery {
	if s.DeadLetter {
		return Delivery{Outcome: removal.Undeliverable}
	}
	return Delivery{Outcome: removal.Dropped}
}

// AppendTo appends the logged form.
func (d Delivery) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, byte(d.Outcome)), d.Target)
}

// ReadDelivery reads what Delivery.AppendTo wrote.
func ReadDelivery(r *codec.Reader) Delivery {
	return Delivery{removal.ReadOutcome(r), record.PartitionID(r.Uvarint(math.MaxUint64))}
}

var removalReasons = [reasons]removal.Reason{
	Rejected: removal.Rejected, Expired: removal.Expired, MaxLength: removal.MaxLength,
	DeliveryLimit: removal.DeliveryLimit, ReceiveLimit: removal.DeliveryLimit, Moved: removal.Moved,
}

// cause returns the ledger's entry for a record that was dead-lettered for this reason.
func (r Reason) cause(d Delivery) removal.Cause {
	if d.Outcome == removal.NoOutcome {
		return removal.Cause{}
	}
	if r == Moved && d.Outcome == removal.DeadLettered {
		d.Outcome = removal.NoOutcome
	}
	return removal.Cause{Reason: removalReasons[r], Outcome: d.Outcome, Target: d.Target}
}

// StartAccounting makes the sets count their removals. Whatever they have settled so far counts as unknown.
func (s *State) StartAccounting() { s.startAccounting(s.All()) }

func (s *State) startAccounting(sets []*Set) {
	if s.accounting {
		return
	}
	page.Touch(s.pages, pageKey{kind: pageAccounting})
	s.accounting = true
	for _, set := range sets {
		below := set.firstUnsettled
		if set.settled > 0 {
			below = set.next
		}
		if below > 0 {
			s.changeLedger(set).AddUnknown(int64(set.next)-set.Unsettled(), below)
		}
	}
}

// Accounting reports whether StartAccounting was called. Commands with reasons and deliveries may then be logged.
func (s *State) Accounting() bool { return s.accounting }

// Account says where the records of a set are. ok is false before StartAccounting.
func (s *State) Account(set *Set) (_ removal.Account, ok bool) {
	if !s.accounting {
		return removal.Account{}, false
	}
	return set.ledger.Account(set.next, set.Unsettled()), true
}

// changeLedger returns a set's ledger for modification, creating it if needed.
func (s *State) changeLedger(set *Set) *removal.Ledger {
	page.Touch(s.pages, pageKey{kind: pageLedger, id: set.id})
	if set.ledger == nil {
		set.ledger = &removal.Ledger{}
	}
	return set.ledger
}

// remove settles the offsets of r, and counts those that were not settled yet.
func (s *State) remove(set *Set, r Range, c removal.Cause) {
	if s.accounting && set.nextUnsettled(r.First) <= min(r.Last, set.next-1) {
		set.enter(s.changeLedger(set), s.now, r, c)
	}
	s.settle(set, r.First, r.Last)
}

// enter adds the unsettled records of r to a ledger, and returns their number.
func (s *Set) enter(l *removal.Ledger, now record.LogTime, r Range, c removal.Cause) (n int64) {
	limit := min(r.Last, s.next-1) + 1
	for o := s.nextUnsettled(r.First); o < limit; {
		end := min(record.Offset(chunkOf(o)+1)<<chunkBits, limit)
		if chunk := s.chunks[chunkOf(o)]; chunk != nil {
			if x, ok := chunk.settled.from(low(o)); ok {
				end = min(end, o+record.Offset(x.lo-low(o)))
			}
		}
		l.Add(now, o, end-1, c)
		n += int64(end - o)
		o = s.nextUnsettled(end)
	}
	return n
}

// applyRemoval applies one Removal of a report. A purge's ranges include the records that consumers had
// rejected or returned just before it. Those that are now held, for their dead-letter target or a retry, stay.
func (s *State) applyRemoval(set *Set, x Removal) {
	c := removal.Cause{Reason: x.Reason}
	if x.Reason != removal.Purged {
		s.remove(set, x.Range, c)
		return
	}
	set.EachReady(x.First, x.Last+1, func(r Range) bool {
		s.remove(set, r, c)
		return true
	})
}

// StartAccounting makes the shares count their removals; see State.StartAccounting.
func (s *Shares) StartAccounting() {
	var sets []*Set
	for _, x := range s.All() {
		sets = append(sets, x.set)
	}
	s.sets.startAccounting(sets)
}

// Accounting is as for State.
func (s *Shares) Accounting() bool { return s.sets.accounting }

// OfPartition returns the shares of a partition in the order of their ids. The result is valid until the next
// command.
func (s *Shares) OfPartition(p record.PartitionID) []*Share { return s.byPartition[p] }

// Account says where the records of a share's partition are, for its group. ok is false before StartAccounting.
// The records that the log has lost since the share's last command count as removed at now.
func (s *Shares) Account(now record.LogTime, x *Share) (_ removal.Account, ok bool) {
	if !s.sets.accounting {
		return removal.Account{}, false
	}
	start, end, _ := s.bounds(x.key.Partition)
	set, ledger := *x.set, x.set.ledger.Clone()
	set.next = max(set.next, end)
	removedEnd := s.removedEnd(x.key.Partition)
	lost := set.enter(ledger, now, Range{0, removedEnd - 1}, removal.Cause{Reason: removal.Retention})
	lost += set.enter(ledger, now, Range{removedEnd, start - 1}, removal.Cause{Reason: removal.NoMessage})
	return ledger.Account(set.next, set.Unsettled()-lost), true
}
