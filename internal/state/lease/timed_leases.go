package lease

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Never is the deadline of a timed lease that does not expire.
const Never = record.LogTime(1<<63 - 1)

// TimedLease is a logged lease without a session. It lasts for a set time or until it is
// claimed, and survives leader changes.
type TimedLease struct {
	ID
	// Owner is the receiver's name.
	Owner    string
	Priority uint8
	// Group is the record's message group, or 0 if it has none.
	Group uint64
	// Size is the record's body size, in bytes.
	Size int32
	// Since and Until are the lease's start and deadline (Never if it does not expire). First
	// is the start of the record's first timed lease, carried across expired ones.
	Since, Until, First record.LogTime
	// Over is set once the lease has expired. It can still be settled until the record is
	// redelivered.
	Over bool
}

// timedLeasePage holds the timed leases of timedLeasesPerPage consecutive offsets, in ascending
// order.
type timedLeasePage struct{ list []TimedLease }

func (p *timedLeasePage) find(o record.Offset) (int, bool) {
	return slices.BinarySearchFunc(p.list, o, func(l TimedLease, o record.Offset) int { return cmp.Compare(l.Offset, o) })
}

// timedLeases holds the timed leases of a set.
type timedLeases struct {
	pages map[uint64]*timedLeasePage
	// t.all counts the leases, t.live counts the unexpired ones, and t.bytes is the total body
	// size of the records with unexpired leases.
	all, live int
	bytes     int64
}

func timedLeasePageOf(o record.Offset) uint64 { return uint64(o) / timedLeasesPerPage }

// TimedLease returns the timed lease of the record at o, or nil. It is valid until the next
// command.
func (s *Set) TimedLease(o record.Offset) *TimedLease {
	if l := s.timedLeases.at(o); l != nil && !l.isPlaceholder() {
		return l
	}
	return nil
}

// at returns the timed lease or placeholder of the record at o, or nil.
func (t *timedLeases) at(o record.Offset) *TimedLease {
	if t.all == 0 {
		return nil
	}
	p := t.pages[timedLeasePageOf(o)]
	if p == nil {
		return nil
	}
	if i, ok := p.find(o); ok {
		return &p.list[i]
	}
	return nil
}

// TimedLeaseCount returns the number of unexpired timed leases.
func (s *Set) TimedLeaseCount() int64 { return int64(s.timedLeases.live) }

// TimedLeases yields, in order, the timed leases at or above the given offset. They are valid
// until the next command.
func (s *Set) TimedLeases(from record.Offset, yield func(*TimedLease) bool) {
	for _, k := range slices.Sorted(maps.Keys(s.timedLeases.pages)) {
		if k < timedLeasePageOf(from) {
			continue
		}
		list := s.timedLeases.pages[k].list
		i, _ := s.timedLeases.pages[k].find(from)
		for ; i < len(list); i++ {
			if !list[i].isPlaceholder() && !yield(&list[i]) {
				return
			}
		}
	}
}

func (s *State) touchTimedLeases(set *Set, k uint64) {
	page.Touch(s.pages, pageKey{pageTimedLeases, set.id, k})
}

// putTimedLease stores a record's timed lease, replacing any existing one.
func (s *State) putTimedLease(set *Set, l TimedLease) {
	s.dropTimedLease(set, l.Offset)
	l.Partition = set.id
	k := timedLeasePageOf(l.Offset)
	s.touchTimedLeases(set, k)
	p := set.timedLeases.pages[k]
	if p == nil {
		p = &timedLeasePage{}
		if set.timedLeases.pages == nil {
			set.timedLeases.pages = map[uint64]*timedLeasePage{}
		}
		set.timedLeases.pages[k] = p
	}
	i, _ := p.find(l.Offset)
	p.list = slices.Insert(p.list, i, l)
	set.timedLeases.count(&l, 1)
	s.watchTimedLease(set, &l)
}

// restoreTimedLeases adds a restored checkpoint page of timed leases to the set.
func (s *Set) restoreTimedLeases(number uint64, p *timedLeasePage) {
	if s.timedLeases.pages == nil {
		s.timedLeases.pages = map[uint64]*timedLeasePage{}
	}
	s.timedLeases.pages[number] = p
	for i := range p.list {
		p.list[i].Partition = s.id
		s.timedLeases.count(&p.list[i], 1)
	}
}

// count adds a lease to the totals, or subtracts it if n is -1.
func (t *timedLeases) count(l *TimedLease, n int) {
	t.all += n
	if !l.Over {
		t.live += n
		t.bytes += int64(n) * int64(l.Size)
	}
}

// dropTimedLease deletes a record's timed lease, if any. The record stays held.
func (s *State) dropTimedLease(set *Set, o record.Offset) {
	if set.timedLeases.all == 0 {
		return
	}
	k := timedLeasePageOf(o)
	p := set.timedLeases.pages[k]
	if p == nil {
		return
	}
	if i, ok := p.find(o); ok {
		s.touchTimedLeases(set, k)
		set.timedLeases.count(&p.list[i], -1)
		p.list = slices.Delete(p.list, i, i+1)
		if len(p.list) == 0 {
			delete(set.timedLeases.pages, k)
		}
	}
}

// dropTimedLeases deletes the timed leases of records that are being settled.
func (s *State) dropTimedLeases(set *Set, lo, hi record.Offset) {
	if set.timedLeases.all == 0 {
		return
	}
	var gone []record.Offset
	if uint64(hi-lo)/timedLeasesPerPage < uint64(len(set.timedLeases.pages)) {
		for k := timedLeasePageOf(lo); k <= timedLeasePageOf(hi); k++ {
			gone = set.timedLeases.pages[k].within(gone, lo, hi)
		}
	} else {
		for _, k := range slices.Sorted(maps.Keys(set.timedLeases.pages)) {
			gone = set.timedLeases.pages[k].within(gone, lo, hi)
		}
	}
	for _, o := range gone {
		s.dropTimedLease(set, o)
	}
}

// within appends the offsets of the timed leases in [lo, hi]. p may be nil.
func (p *timedLeasePage) within(dst []record.Offset, lo, hi record.Offset) []record.Offset {
	if p == nil {
		return dst
	}
	for i, _ := p.find(lo); i < len(p.list) && p.list[i].Offset <= hi; i++ {
		dst = append(dst, p.list[i].Offset)
	}
	return dst
}

// applyTimedLeaseChange applies one TimedLeaseChange.
func (s *State) applyTimedLeaseChange(now record.LogTime, term record.Term, set *Set, c *TimedLeaseChange, fx *Effects) {
	o := c.Offset
	if o >= set.next || set.Settled(o) {
		return
	}
	was := set.TimedLease(o)
	if c.What == TimedGrant {
		if was != nil && !was.Over || set.isHeld(o) {
			return
		}
		set.mark(Mark{c.Priority, o + 1}, false)
		l := c.timedLease(now, term)
		if was != nil {
			l.First = was.First
		}
		s.putTimedLease(set, l)
		s.hold(set, o)
		return
	}
	if was == nil || was.Term != c.Term || was.Counter != c.Counter {
		return
	}
	switch c.What {
	case Settle:
		s.endTimedLease(set, *was, c.Outcome, fx)
	case Extend:
		switch {
		case was.Over:
		case c.For == 0:
			s.expireTimedLease(set, was, fx)
		default:
			l := *was
			l.Until = until(now, c.For)
			s.putTimedLease(set, l)
		}
	case Claim:
		s.claim(now, term, set, *was, c)
	case Forget:
		if was.Over {
			s.dropTimedLease(set, o)
		}
	case TimedGrant: // done above
	}
}

// timedLease returns the lease that a TimedGrant creates.
func (c *TimedLeaseChange) timedLease(now record.LogTime, term record.Term) TimedLease {
	return TimedLease{
		ID:    ID{Offset: c.Offset, Term: term, Counter: c.New},
		Owner: c.Owner, Priority: c.Priority, Group: c.Group, Size: c.Size, Since: now, Until: until(now, c.For), First: now,
	}
}

// until returns the deadline for a duration in ms; negative means Never.
func until(now record.LogTime, ms int64) record.LogTime {
	if ms < 0 {
		return Never
	}
	if fault.On(fault.ShortLease) {
		ms /= 2
	}
	return now + record.LogTime(min(ms, MaxTime))
}

// endTimedLease applies an outcome to a record with a timed lease.
func (s *State) endTimedLease(set *Set, l TimedLease, v Outcome, fx *Effects) {
	o := l.Offset
	s.dropTimedLease(set, o)
	switch v {
	case Accept:
		s.settle(set, o, o)
		set.subtractBytes(int64(l.Size))
		fx.gone(set, o)
	case Reject:
		if s.markDead(set, o, Rejected) {
			fx.DeadLettering = addOnce(fx.DeadLettering, set)
		}
		fx.gone(set, o)
		set.subtractBytes(int64(l.Size))
	default:
		if l.Over { // the expiry has already requeued the record
			return
		}
		s.free(set, o)
		if v != ReleaseCounted || s.countReturn(set, Return{o, l.Priority}, fx) {
			fx.Requeued = append(fx.Requeued, Returned{set, o, l.Priority})
		}
	}
}

// subtractBytes subtracts the body sizes of settled or dead records.
func (s *Set) subtractBytes(bytes int64) {
	s.bytes -= bytes
	if s.bytes < 0 || s.Unsettled() == 0 {
		s.clamped, s.bytes = s.clamped-s.bytes, 0
	}
}

// claim transfers a timed lease to another owner.
func (s *State) claim(now record.LogTime, term record.Term, set *Set, l TimedLease, c *TimedLeaseChange) {
	free := l.Over
	l.ID = ID{Offset: l.Offset, Term: term, Counter: c.New}
	l.Owner, l.Until, l.Over = c.Owner, until(now, c.For), false
	l.Since = now - record.LogTime(min(c.Idle, int64(now)))
	switch {
	case c.Attempts >= 0:
		s.chunk(set, chunkOf(l.Offset)).setCount(low(l.Offset), uint16(min(c.Attempts, maxAttempts)))
	case c.Attempts == CountUp:
		s.chunk(set, chunkOf(l.Offset)).countReturn(low(l.Offset))
	}
	s.putTimedLease(set, l)
	if free {
		s.hold(set, l.Offset)
	}
}

// timedLeaseEnd is an entry in the deadline heap, possibly stale.
type timedLeaseEnd struct {
	at     record.LogTime
	set    record.PartitionID
	offset record.Offset
}

// watchTimedLease adds a lease's deadline to the heap. Stale entries are purged whenever the
// heap has doubled.
func (s *State) watchTimedLease(set *Set, l *TimedLease) {
	if l.Until == Never || l.Over {
		return
	}
	heap.Push(&s.ends, timedLeaseEnd{l.Until, set.id, l.Offset})
	live := 0
	if len(s.ends) < s.endsKept {
		return
	}
	for _, x := range s.ends {
		if l := s.timedLeaseDue(x); l != nil {
			s.ends[live] = x
			live++
		}
	}
	s.ends = s.ends[:live]
	heap.Init(&s.ends)
	s.endsKept = max(minEndsToPurge, 2*live)
}

// timedLeaseDue returns the lease of a heap entry, or nil if the lease has ended or its
// deadline has changed.
func (s *State) timedLeaseDue(x timedLeaseEnd) *TimedLease {
	set := s.sets[x.set]
	if set == nil {
		return nil
	}
	l := set.TimedLease(x.offset)
	if l == nil || l.Over || l.Until != x.at {
		return nil
	}
	return l
}

// NextDeadline returns the earliest log time at which Tick may have work to do.
func (s *State) NextDeadline() (record.LogTime, bool) {
	if len(s.ends) == 0 {
		return 0, false
	}
	return s.ends[0].at, true
}

// Tick expires up to endsPerTick timed leases, each as a counted return. NextDeadline stays in
// the past while more are due.
func (s *State) Tick(now record.LogTime, fx *Effects) {
	s.now = now
	for range endsPerTick {
		if len(s.ends) == 0 || s.ends[0].at > now {
			return
		}
		x := heap.Pop(&s.ends).(timedLeaseEnd)
		l := s.timedLeaseDue(x)
		if l == nil {
			continue
		}
		set := s.sets[x.set]
		s.touch(set)
		fx.Changed = addOnce(fx.Changed, set)
		s.expireTimedLease(set, l, fx)
	}
}

// expireTimedLease marks a timed lease as expired, which counts as a return. The lease is kept
// until the record is redelivered.
func (s *State) expireTimedLease(set *Set, l *TimedLease, fx *Effects) {
	back := Return{l.Offset, l.Priority}
	s.touchTimedLeases(set, timedLeasePageOf(l.Offset))
	set.timedLeases.count(l, -1)
	l.Over = true
	set.timedLeases.count(l, 1)
	s.free(set, back.Offset)
	if s.countReturn(set, back, fx) {
		fx.Requeued = append(fx.Requeued, Returned{set, back.Offset, back.Priority})
	}
}

// timedLeaseEnds is a min-heap of lease deadlines.
type timedLeaseEnds []timedLeaseEnd

func (h timedLeaseEnds) Len() int { return len(h) }
func (h timedLeaseEnds) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.set, b.set), cmp.Compare(a.offset, b.offset)) < 0
}
func (h timedLeaseEnds) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *timedLeaseEnds) Push(x any) { *h = append(*h, x.(timedLeaseEnd)) }

// Pop implements heap.Interface.
func (h *timedLeaseEnds) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}
