package lease

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Reason says why a record was dead-lettered.
type Reason uint8

// The reasons.
const (
	Rejected Reason = iota
	Expired
	MaxLength
	DeliveryLimit
	ReceiveLimit // the next delivery would exceed Settings.ReceiveLimit
	Moved        // moved to another queue; see Settings.Drain
	reasons
)

// String returns the reason as RabbitMQ spells it in x-death.
func (r Reason) String() string {
	switch r {
	case Rejected:
		return "rejected"
	case Expired:
		return "expired"
	case MaxLength:
		return "maxlen"
	case DeliveryLimit, ReceiveLimit:
		return "delivery_limit"
	case Moved:
		return "moved"
	default:
		return "unknown"
	}
}

// Dead is a record that waits to be dead-lettered. The leader publishes them in
// the order of their numbers, which are never reused.
type Dead struct {
	Number   uint64
	Offset   record.Offset
	Reason   Reason
	Attempts int32
}

// deadLettering is the records of a set that wait to be dead-lettered.
type deadLettering struct {
	list []Dead // ascending by number
	next uint64 // the next number, from 1
}

func (d *deadLettering) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(d.list, number, func(a Dead, n uint64) int { return cmp.Compare(a.Number, n) })
}

// Letters returns the total number of records sent to the dead-letter target.
func (s *Set) Letters() int64 { return int64(s.deadLettering.next) - s.DeadLettering() }

// Deaths returns up to n records that wait to be dead-lettered, starting at the given
// dead-letter number. The result aliases the state: it is valid until the next command.
func (s *Set) Deaths(from uint64, n int) []Dead {
	i, _ := s.deadLettering.find(from)
	return s.deadLettering.list[i:min(i+n, len(s.deadLettering.list))]
}

// Dead returns the dead letter with this number, or false if it is no longer waiting.
func (s *Set) Dead(number uint64) (Dead, bool) {
	i, ok := s.deadLettering.find(number)
	if !ok {
		return Dead{}, false
	}
	return s.deadLettering.list[i], true
}

// SettleDead settles a record that was dead-lettered. bytes is the size of its body if the
// set's byte count still includes it, and otherwise 0.
func (s *State) SettleDead(now record.LogTime, set *Set, number uint64, bytes int64, d Delivery) {
	s.now = now
	s.touch(set)
	s.settleDead(set, number, d)
	set.subtractBytes(bytes)
}

// markDead queues a record for its dead-letter target, or settles it immediately if there is
// none. It reports whether the record was queued.
func (s *State) markDead(set *Set, o record.Offset, why Reason) bool {
	if !set.settings.DeadLetter && why != Moved {
		s.remove(set, Range{o, o}, why.cause(Delivery{Outcome: removal.Dropped}))
		return false
	}
	s.touch(set)
	set.deadLettering.next++
	d := Dead{Number: set.deadLettering.next, Offset: o, Reason: why, Attempts: set.Attempts(o)}
	first := set.FirstLeased(o)
	s.dropTimedLease(set, o)
	if why == ReceiveLimit && first > 0 {
		s.putTimedLease(set, placeholder(o, first))
	}
	s.touchDeadLettering(set, d.Number)
	set.deadLettering.list = append(set.deadLettering.list, d)
	s.hold(set, o)
	return true
}

// placeholder returns an expired timed lease without an id. It only preserves the time of the
// record's first timed lease until the record's dead letter is written. That time is stored in
// a timed lease because their checkpoint pages have a field for it in every version, and
// the pages of dead letters do not. No command refers to a placeholder, so a replica that
// creates none (the release at commit 2fcfbc7) applies the log identically.
func placeholder(o record.Offset, first record.LogTime) TimedLease {
	return TimedLease{ID: ID{Offset: o}, Since: first, Until: first, First: first, Over: true}
}

func (l *TimedLease) isPlaceholder() bool { return l.Over && l.Term == 0 && l.Counter == 0 }

// FirstLeased returns when the record at o first got a timed lease, or 0 if unknown. The time is
// kept while a record that has reached the receive limit waits to be dead-lettered.
func (s *Set) FirstLeased(o record.Offset) record.LogTime {
	if l := s.timedLeases.at(o); l != nil {
		return l.First
	}
	return 0
}

// settleDead settles a record that was dead-lettered.
func (s *State) settleDead(set *Set, number uint64, d Delivery) {
	i, ok := set.deadLettering.find(number)
	if !ok {
		return
	}
	s.touchDeadLettering(set, number)
	dead := set.deadLettering.list[i]
	if i == 0 {
		set.deadLettering.list = set.deadLettering.list[1:]
	} else {
		set.deadLettering.list = slices.Delete(set.deadLettering.list, i, i+1)
	}
	s.remove(set, Range{dead.Offset, dead.Offset}, dead.Reason.cause(d))
}

// restore adds the dead letters of one checkpoint page and sorts the list, because pages come
// in any order.
func (d *deadLettering) restore(list []Dead) {
	d.list = append(d.list, list...)
	slices.SortFunc(d.list, func(a, b Dead) int { return cmp.Compare(a.Number, b.Number) })
}
