package lease

import (
	"cmp"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// State is the lease sets of a data shard.
type State struct {
	sets map[record.PartitionID]*Set
	// logs holds the dead-letter arrivals of partitions without a lease set.
	logs  map[record.PartitionID]arrivals
	pages *page.Set[pageKey]
	// cut counts the calls of Freeze, so that pages marked dirty since the last checkpoint can
	// be recognized without a map lookup.
	cut uint32
	// s.ends holds the deadlines of timed leases. Stale deadlines are purged when it reaches
	// s.endsKept entries.
	ends     timedLeaseEnds
	endsKept int
	// annotationBytes is the total size of the annotations of all sets.
	annotationBytes int

	// accounting is set by StartAccounting. now is the log time of the command that is being applied, which
	// dates its removals.
	accounting bool
	now        record.LogTime

	restoring restoring

	// source reads pages of the durable checkpoint; if nil, all pages stay in memory. fullTTLs
	// are the sets that have full TTL pages in memory.
	source   Source
	fullTTLs map[*Set]struct{}
}

// Source calls yield, in key order, with the pages of the durable checkpoint in the key range
// given by its first two arguments. The slices are valid only during the call.
type Source func(from, to []byte, yield func(key, value []byte) error) error

// New returns the state of a shard without lease sets. With a source it evicts
// the TTL pages that a durable checkpoint holds.
func New(source Source) *State {
	s := &State{
		sets: map[record.PartitionID]*Set{}, logs: map[record.PartitionID]arrivals{}, cut: 1,
		source: source, fullTTLs: map[*Set]struct{}{},
	}
	s.pages = page.New(s.encodePage)
	return s
}

// Lookup returns the lease set of a partition, nil if it has none.
func (s *State) Lookup(id record.PartitionID) *Set { return s.sets[id] }

// All returns the lease sets in ascending order of their ids.
func (s *State) All() []*Set {
	return slices.SortedFunc(maps.Values(s.sets), func(a, b *Set) int { return cmp.Compare(a.id, b.id) })
}

// Effects collects what commands have done to records, for the leader. The
// caller reuses it.
type Effects struct {
	// Requeued are the records to redeliver, except those of Change.Returned, which the dispatcher requeues itself.
	Requeued []Returned
	// Delayed are records that are held until the delay is over.
	Delayed []Delayed
	// Changed lists the distinct sets whose first unsettled offset or record count changed.
	Changed []*Set
	// DeadLettering are the sets that got records to dead-letter, each once.
	DeadLettering []*Set
	// Gone lists in-flight records of grouped and fair sets that will not be delivered again,
	// because they are settled or being dead-lettered.
	Gone []Gone
}

// Gone is a record that will not be delivered again.
type Gone struct {
	Set    *Set
	Offset record.Offset
}

func (e *Effects) gone(set *Set, o record.Offset) {
	if set.settings.Grouped || set.settings.Fair {
		e.Gone = append(e.Gone, Gone{set, o})
	}
}

// Returned is a record that is to be redelivered.
type Returned struct {
	Set      *Set
	Offset   record.Offset
	Priority uint8
}

// Delayed is a record to be set free (State.Free) after Delay ms.
type Delayed struct {
	Set      *Set
	Offset   record.Offset
	Priority uint8
	Delay    int64
}

// Reset empties e and keeps its memory.
func (e *Effects) Reset() {
	clear(e.Requeued)
	clear(e.Delayed)
	clear(e.Changed)
	clear(e.DeadLettering)
	clear(e.Gone)
	e.Delayed, e.Gone = e.Delayed[:0], e.Gone[:0]
	e.Requeued, e.Changed, e.DeadLettering = e.Requeued[:0], e.Changed[:0], e.DeadLettering[:0]
}

func addOnce(list []*Set, set *Set) []*Set {
	if slices.Contains(list, set) {
		return list
	}
	return append(list, set)
}

// Define creates a lease set that starts at offset from, or changes the settings of the
// existing one. Records keep the TTL that was in force when they were appended. Define retains
// settings.
func (s *State) Define(id record.PartitionID, from record.Offset, settings *Settings) *Set {
	isNew := s.sets[id] == nil
	set := s.define(id, from, settings)
	if isNew && from > 0 && s.accounting {
		s.changeLedger(set).StartAt(from)
	}
	return set
}

// define is Define without a ledger.
func (s *State) define(id record.PartitionID, from record.Offset, settings *Settings) *Set {
	set := s.sets[id]
	if set == nil {
		page.Touch(s.pages, pageKey{kind: pageRoot, id: id})
		set = &Set{
			cut: s.cut, id: id, firstUnsettled: from, next: from, chunks: map[uint64]*container{},
			arrived: s.arrivalsOf(id),
		}
		s.forgetLog(id)
		s.sets[id] = set
	}
	s.touch(set)
	set.settings = settings
	return set
}

// Drop forgets a partition, whether it has a lease set or not.
func (s *State) Drop(id record.PartitionID) {
	s.forgetLog(id)
	set := s.sets[id]
	if set == nil {
		return
	}
	s.touch(set)
	for _, k := range slices.Sorted(maps.Keys(set.chunks)) {
		s.touchChunk(set, k, set.chunks[k])
	}
	for i := range set.ttls.pages {
		s.touchTTL(set, &set.ttls.pages[i])
	}
	delete(s.fullTTLs, set)
	if set.ledger != nil {
		s.changeLedger(set)
	}
	for i := range set.deadLettering.list {
		s.touchDeadLettering(set, set.deadLettering.list[i].Number)
	}
	for _, k := range slices.Sorted(maps.Keys(set.timedLeases.pages)) {
		s.touchTimedLeases(set, k)
	}
	s.dropAnnotations(set, 0, set.next)
	delete(s.sets, id)
}

// Batch is what a set must know of records that were appended.
type Batch struct {
	Range
	// TTL is how long the records may wait in the queue, in ms, or -1 to use only the queue's
	// MessageTTL.
	TTL int64
	// Bytes is the size of their bodies, as reported by the publisher.
	Bytes int64
	// Delay is how long the records are held before they become deliverable, in ms. Their TTL
	// starts then.
	Delay int64
}

// Append adds records to a set. It allocates nothing in the steady state.
func (s *State) Append(set *Set, b Batch) {
	s.touch(set)
	ttl := set.settings.MessageTTL
	if b.TTL >= 0 && (ttl < 0 || b.TTL < ttl) {
		ttl = b.TTL
	}
	if ttl >= 0 {
		ttl = min(ttl+b.Delay, MaxTime)
	}
	s.noteTTL(set, b.First, ttl)
	set.next = b.Last + 1
	set.bytes += b.Bytes
	for o := b.First; b.Delay > 0 && o <= b.Last; o++ {
		s.hold(set, o)
	}
}

// Apply applies a report. If hold is set, no record expires. Changes to dropped sets or settled
// records are ignored.
func (s *State) Apply(now record.LogTime, hold bool, r *Report, fx *Effects) {
	s.now = now
	for i := range r.Changes {
		if set := s.sets[r.Changes[i].Partition]; set != nil {
			s.change(now, hold, set, &r.Changes[i], fx)
			s.settleChange(set, &r.Changes[i], r.WithReasons)
		}
	}
}

func (s *State) change(now record.LogTime, hold bool, set *Set, c *Change, fx *Effects) {
	s.touch(set)
	fx.Changed = addOnce(fx.Changed, set)
	for _, x := range c.Annotated {
		s.annotate(set, x)
	}
	for i, m := range c.Marks {
		set.mark(m, i > 0 && c.Marks[i-1].Priority == m.Priority && m.Below < c.Marks[i-1].Below)
	}
	for i := range c.TimedLeases {
		s.applyTimedLeaseChange(now, c.Term, set, &c.TimedLeases[i], fx)
	}
	for _, x := range c.Returned {
		s.countReturn(set, x, fx)
	}
	for _, d := range c.DeadLettered {
		for o := d.First; o <= min(d.Last, set.next-1); o++ {
			switch {
			case set.Settled(o):
			case d.Reason == Expired && (hold || now < d.Deadline):
				fx.Requeued = append(fx.Requeued, Returned{Set: set, Offset: o})
			default:
				if s.markDead(set, o, d.Reason) {
					fx.DeadLettering = addOnce(fx.DeadLettering, set)
				}
				fx.gone(set, o)
			}
		}
	}
}

// settleChange applies the settlements of a change. They come last, and its removals last of all, because a
// purge settles whole ranges.
func (s *State) settleChange(set *Set, c *Change, withReasons bool) {
	if fault.On(fault.LoseSettle) && s.now%8 == 0 {
		c.Settled = nil
	}
	for _, r := range c.Settled {
		if withReasons {
			s.settle(set, r.First, r.Last)
		} else {
			s.remove(set, r, removal.Cause{Reason: removal.Unknown})
		}
	}
	for _, x := range c.Removed {
		s.applyRemoval(set, x)
	}
	set.subtractBytes(c.Bytes)
}

// countReturn counts a return, and reports whether the record is to be redelivered at once.
func (s *State) countReturn(set *Set, x Return, fx *Effects) bool {
	o := x.Offset
	if o >= set.next || set.Settled(o) {
		return false
	}
	c := s.chunk(set, chunkOf(o))
	if fault.On(fault.ForgetReturn) && o%8 == 0 {
		c.clearReturns(low(o), low(o))
	}
	n := int32(c.countReturn(low(o)))
	if set.settings.exceedsReturnLimit(n) {
		if s.markDead(set, o, DeliveryLimit) {
			fx.DeadLettering = addOnce(fx.DeadLettering, set)
		}
		fx.gone(set, o)
		return false
	}
	if delay := set.settings.Retry.delay(o, n); delay > 0 {
		s.hold(set, o)
		fx.Delayed = append(fx.Delayed, Delayed{set, o, x.Priority, delay})
		return false
	}
	return true
}

// delay returns for how many ms a record waits after its nth return. The jitter
// is a function of the record, so that all replicas agree.
func (r *Retry) delay(o record.Offset, n int32) int64 {
	d := r.First
	for i := int32(1); i < n && d < MaxTime && (r.Cap == 0 || d < r.Cap); i++ {
		d = d * int64(max(r.Factor, 1000)) / 1000
		if r.Factor <= 1000 {
			break
		}
	}
	d = min(d, MaxTime)
	if r.Cap > 0 {
		d = min(d, r.Cap)
	}
	if r.Jitter > 0 && d > 0 {
		x := (uint64(o)<<16 ^ uint64(n)) * 0x9e3779b97f4a7c15 // Fibonacci hashing spreads consecutive values
		spread := d * int64(r.Jitter) / 1000
		d += int64((x>>32)%uint64(2*spread+1)) - spread
	}
	return max(d, min(r.First, 1))
}

// Free makes a held record deliverable. It reports false if the record is
// settled.
func (s *State) Free(set *Set, o record.Offset) bool {
	if o >= set.next || set.Settled(o) {
		return false
	}
	s.free(set, o)
	return true
}

// RemoveBelow settles everything below o.
func (s *State) RemoveBelow(now record.LogTime, set *Set, o record.Offset, why removal.Reason) {
	s.now = now
	s.remove(set, Range{set.firstUnsettled, o - 1}, removal.Cause{Reason: why})
	if set.Unsettled() == 0 {
		set.subtractBytes(0)
	}
}

// Delete settles one record, regardless of its state.
func (s *State) Delete(now record.LogTime, set *Set, o record.Offset) {
	s.now = now
	s.remove(set, Range{o, o}, removal.Cause{Reason: removal.Deleted})
}
