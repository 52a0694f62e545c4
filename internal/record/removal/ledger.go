package removal

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// MaxRanges is the number of ranges that a History keeps.
const MaxRanges = 64

// Cause is why messages were removed, and where they went.
type Cause struct {
	Reason  Reason
	Outcome Outcome
	// Target is the first partition that appended the messages, if Outcome is DeadLettered.
	Target record.PartitionID
}

// Range is consecutive offsets [First, Last] with one cause.
type Range struct {
	First, Last record.Offset
	Cause
	// Since and Until are the log times of the first and the last removal.
	Since, Until record.LogTime
}

// Len returns the number of offsets.
func (r *Range) Len() int64 { return int64(r.Last-r.First) + 1 }

// History lists the latest removals. It omits acknowledgements and offsets without a message.
type History struct {
	// Ranges are disjoint, and in the order of their removal.
	Ranges []Range
	// CompleteFrom lies above every removal that Ranges omits. From there on, a message that is settled
	// and not listed was acknowledged.
	CompleteFrom record.Offset
}

// Find returns the range that contains an offset, and whether there is one.
func (h *History) Find(o record.Offset) (Range, bool) {
	i := slices.IndexFunc(h.Ranges, func(r Range) bool { return r.First <= o && o <= r.Last })
	if i < 0 {
		return Range{}, false
	}
	return h.Ranges[i], true
}

func (h *History) add(r Range) {
	if n := len(h.Ranges); n > 0 && h.Ranges[n-1].Cause == r.Cause && h.Ranges[n-1].Last+1 == r.First {
		h.Ranges[n-1].Last, h.Ranges[n-1].Until = r.Last, r.Until
		return
	}
	if len(h.Ranges) == MaxRanges {
		h.CompleteFrom = max(h.CompleteFrom, h.Ranges[0].Last+1)
		h.Ranges = slices.Delete(h.Ranges, 0, 1)
	}
	h.Ranges = append(h.Ranges, r)
}

// Count is the number of messages that were removed for one reason, with one outcome.
type Count struct {
	Reason   Reason
	Outcome  Outcome
	Messages int64
}

// Counts are ordered by reason and outcome. None is 0.
type Counts []Count

// Add adds n messages, which must be positive.
func (c *Counts) Add(why Reason, outcome Outcome, n int64) {
	i, found := slices.BinarySearchFunc(*c, Count{Reason: why, Outcome: outcome}, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Outcome, b.Outcome))
	})
	if !found {
		*c = slices.Insert(*c, i, Count{Reason: why, Outcome: outcome})
	}
	(*c)[i].Messages += n
}

// Total returns the sum of all counts.
func (c Counts) Total() int64 { return c.sum(func(Count) bool { return true }) }

// Of returns the count of a reason, whatever the outcome.
func (c Counts) Of(why Reason) int64 { return c.sum(func(x Count) bool { return x.Reason == why }) }

// With returns the count of an outcome, whatever the reason.
func (c Counts) With(o Outcome) int64 { return c.sum(func(x Count) bool { return x.Outcome == o }) }

func (c Counts) sum(chosen func(Count) bool) (n int64) {
	for _, x := range c {
		if chosen(x) {
			n += x.Messages
		}
	}
	return n
}

// Ledger is the stored record of the removals from one log or lease set. The zero value is empty.
type Ledger struct {
	removed Counts
	// noMessage counts the offsets that were never received, and redriven those that were received again.
	noMessage, redriven int64
	undeliverableAt     record.LogTime
	history             History
}

// Add counts the removal of the offsets [first, last], none of which was removed before. It allocates only
// for a new reason or outcome, and while the history grows.
func (l *Ledger) Add(now record.LogTime, first, last record.Offset, c Cause) {
	r := Range{first, last, c, now, now}
	switch c.Reason {
	case NoMessage:
		l.noMessage += r.Len()
	case Unknown:
		l.AddUnknown(r.Len(), last+1)
	default:
		l.removed.Add(c.Reason, c.Outcome, r.Len())
		l.history.add(r)
	}
	if c.Outcome == Undeliverable {
		l.undeliverableAt = now
	}
}

// AddUnknown counts n removals without a reason, all below the given offset. n must be positive.
func (l *Ledger) AddUnknown(n int64, below record.Offset) {
	l.removed.Add(Unknown, NoOutcome, n)
	l.history.CompleteFrom = max(l.history.CompleteFrom, below)
}

// StartAt notes that the offsets below o were never received.
func (l *Ledger) StartAt(o record.Offset) { l.noMessage, l.history.CompleteFrom = int64(o), o }

// Redrive counts n removed messages as received again. They lie below the given offset. The history is
// emptied, because it would report their earlier removal.
func (l *Ledger) Redrive(n int64, below record.Offset) {
	l.redriven += n
	l.history = History{CompleteFrom: max(l.history.CompleteFrom, below)}
}

// RewindTime dates no removal after now.
func (l *Ledger) RewindTime(now record.LogTime) {
	l.undeliverableAt = min(l.undeliverableAt, now)
	for i := range l.history.Ranges {
		r := &l.history.Ranges[i]
		r.Since, r.Until = min(r.Since, now), min(r.Until, now)
	}
}

// Clone returns an independent copy. For nil it returns an empty ledger.
func (l *Ledger) Clone() *Ledger {
	if l == nil {
		return &Ledger{}
	}
	c := *l
	c.removed, c.history.Ranges = slices.Clone(l.removed), slices.Clone(l.history.Ranges)
	return &c
}

// Account says where all messages of a log, a queue or a share group are:
// Received = Held + Acknowledged + Removed.Total().
type Account struct {
	// For a log, Received is the end offset, Held counts the retained offsets, and Acknowledged is 0.
	Received, Held, Acknowledged int64
	Removed                      Counts
	// UndeliverableAt is the log time of the last Undeliverable removal, or 0.
	UndeliverableAt record.LogTime
	History         History
}

// Account returns the account of offsets that end at end, and of which held are not removed or acknowledged.
// It shares no memory with the ledger. A nil ledger is empty.
func (l *Ledger) Account(end record.Offset, held int64) Account {
	l = l.Clone()
	a := Account{
		Received:        int64(end) - l.noMessage + l.redriven,
		Held:            held,
		Removed:         l.removed,
		UndeliverableAt: l.undeliverableAt,
		History:         l.history,
	}
	a.Acknowledged = a.Received - held - a.Removed.Total()
	return a
}

// Add adds the numbers of another partition. The sum has no history.
func (a *Account) Add(b *Account) {
	a.Received, a.Held, a.Acknowledged = a.Received+b.Received, a.Held+b.Held, a.Acknowledged+b.Acknowledged
	for _, c := range b.Removed {
		a.Removed.Add(c.Reason, c.Outcome, c.Messages)
	}
	a.UndeliverableAt, a.History = max(a.UndeliverableAt, b.UndeliverableAt), History{}
}
