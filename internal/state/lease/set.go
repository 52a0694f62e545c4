package lease

import (
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Set is one lease set: the logged state of the records of a partition. It stays the
// same object until it is dropped.
type Set struct {
	id       record.PartitionID
	settings *Settings

	// s.firstUnsettled is the first offset that is not settled. s.next is the offset after the
	// last record.
	firstUnsettled, next record.Offset
	// chunks holds the settled and held offsets above firstUnsettled; s.settled and s.held
	// count those offsets.
	chunks        map[uint64]*container
	settled, held int64

	bytes         int64 // body size of the unsettled records, as reported by publishers
	clamped       int64 // total added to bytes by resetting it to 0; not stored
	marks         []Mark
	ttls          ttls
	deadLettering deadLettering
	timedLeases   timedLeases
	arrived       arrivals
	annotated     []*Annotated    // of unsettled records, ascending by offset
	ledger        *removal.Ledger // nil if it is empty

	cut uint32 // the value of State.cut when the root page was last marked dirty
}

// Mark records that records of one priority may have been delivered up to, but not including,
// offset Below.
type Mark struct {
	Priority uint8
	Below    record.Offset
}

// ID returns the partition's id.
func (s *Set) ID() record.PartitionID { return s.id }

// Settings returns the present settings, which never change in place.
func (s *Set) Settings() *Settings { return s.settings }

// FirstUnsettled returns the first offset that is not settled: nothing below is wanted by
// a consumer any more.
func (s *Set) FirstUnsettled() record.Offset { return s.firstUnsettled }

// Next returns the offset after the last record.
func (s *Set) Next() record.Offset { return s.next }

// Unsettled returns how many records are not settled, including those being dead-lettered.
func (s *Set) Unsettled() int64 { return int64(s.next-s.firstUnsettled) - s.settled }

// DeadLettering returns how many records wait for their dead-letter target.
func (s *Set) DeadLettering() int64 { return int64(len(s.deadLettering.list)) }

// Bytes returns the size of the bodies of unsettled records.
func (s *Set) Bytes() int64 { return s.bytes }

// Marked returns the offset below which a level's records may have been
// delivered.
func (s *Set) Marked(level uint8) record.Offset {
	if i, ok := s.findMark(level); ok {
		return s.marks[i].Below
	}
	return 0
}

func (s *Set) findMark(level uint8) (int, bool) {
	i := sort.Search(len(s.marks), func(i int) bool { return s.marks[i].Priority >= level })
	return i, i < len(s.marks) && s.marks[i].Priority == level
}

// mark raises the Mark of a priority to m. It lowers the Mark only if the last argument is
// true.
func (s *Set) mark(m Mark, lower bool) {
	i, ok := s.findMark(m.Priority)
	if !ok {
		s.marks = slices.Insert(s.marks, i, m)
	}
	if lower || m.Below > s.marks[i].Below {
		s.marks[i].Below = m.Below
	}
}

func chunkOf(o record.Offset) uint64 { return uint64(o) >> chunkBits }

func low(o record.Offset) uint16 { return uint16(o & chunkMask) }

// Settled reports whether the record at o is settled; a record that does not
// exist yet is not.
func (s *Set) Settled(o record.Offset) bool {
	if o < s.firstUnsettled {
		return true
	}
	c := s.chunks[chunkOf(o)]
	return c != nil && c.settled.has(low(o))
}

// NextReady returns the first offset at or above o that is neither settled nor held, or
// s.Next() if there is none.
func (s *Set) NextReady(o record.Offset) record.Offset {
	o = max(o, s.firstUnsettled)
	for o < s.next {
		c := s.chunks[chunkOf(o)]
		if c == nil {
			return o
		}
		at := o
		for _, over := range [...]*offsets{&c.settled, &c.held} {
			if x, ok := over.from(low(o)); ok && x.lo <= low(o) {
				o += record.Offset(x.hi-low(o)) + 1
			}
			if chunkOf(o) != chunkOf(at) {
				break
			}
		}
		if o == at {
			return o
		}
	}
	return s.next
}

// Held returns how many records are neither settled nor deliverable: they are scheduled, under
// a timed lease or being dead-lettered.
func (s *Set) Held() int64 { return s.held }

// Waiting splits the held records without a timed lease. DeadLettering can be higher than deadLetters, because a
// deleted dead letter stays in its list until the next transfer.
func (s *Set) Waiting() (delayed, deadLetters int64) {
	all := s.held - s.TimedLeaseCount()
	deadLetters = min(s.DeadLettering(), all)
	return all - deadLetters, deadLetters
}

// nextUnsettled returns the first offset at or above o that is not settled, or s.Next() if
// there is none.
func (s *Set) nextUnsettled(o record.Offset) record.Offset {
	for o = max(o, s.firstUnsettled); o < s.next; {
		c := s.chunks[chunkOf(o)]
		if c == nil {
			return o
		}
		x, ok := c.settled.from(low(o))
		if !ok || x.lo > low(o) {
			return o
		}
		o += record.Offset(x.hi-low(o)) + 1
	}
	return s.next
}

// isHeld reports whether the record at o is held.
func (s *Set) isHeld(o record.Offset) bool {
	c := s.chunks[chunkOf(o)]
	return c != nil && o >= s.firstUnsettled && c.held.has(low(o))
}

// Attempts returns the number of counted returns of an unsettled record.
func (s *Set) Attempts(o record.Offset) int32 {
	if c := s.chunks[chunkOf(o)]; c != nil && o >= s.firstUnsettled {
		return int32(c.attempts(low(o)))
	}
	return 0
}

// settle settles the offsets [lo, hi] as acknowledged, and returns how many of them were newly settled.
func (s *State) settle(set *Set, lo, hi record.Offset) (fresh int64) {
	lo, hi = max(lo, set.firstUnsettled), min(hi, set.next-1)
	if lo > hi {
		return 0
	}
	s.touch(set)
	s.dropTimedLeases(set, lo, hi)
	s.dropAnnotations(set, lo, hi)
	if lo == set.firstUnsettled {
		return s.raiseFirstUnsettled(set, hi+1)
	}
	Range{lo, hi}.byChunk(func(k uint64, lo, hi uint16) {
		n, held := s.chunk(set, k).settle(lo, hi)
		fresh += n
		set.held -= held
	})
	set.settled += fresh
	return fresh
}

// raiseFirstUnsettled moves the first unsettled offset up to o, and further past any settled
// records. It returns how many records below o were not settled.
func (s *State) raiseFirstUnsettled(set *Set, o record.Offset) (fresh int64) {
	fresh = int64(o - set.firstUnsettled)
	for k := chunkOf(set.firstUnsettled); k <= chunkOf(o); k++ {
		if set.chunks[k] == nil {
			continue
		}
		c := s.chunk(set, k)
		hi := uint16(chunkMask)
		if k == chunkOf(o) {
			if low(o) == 0 {
				continue
			}
			hi = low(o) - 1
		}
		settled, held := c.forget(0, hi)
		fresh -= settled
		set.settled -= settled
		set.held -= held
		s.dropEmpty(set, k)
	}
	set.firstUnsettled = o
	for {
		k := chunkOf(set.firstUnsettled)
		c := set.chunks[k]
		if c == nil {
			break
		}
		x, ok := c.settled.from(low(set.firstUnsettled))
		if !ok || x.lo > low(set.firstUnsettled) {
			break
		}
		c = s.chunk(set, k)
		set.settled -= x.len()
		set.firstUnsettled += record.Offset(x.len())
		c.settled.remove(x.lo, x.hi)
		s.dropEmpty(set, k)
	}
	s.trimTTLs(set)
	return fresh
}

// hold keeps the record at o from being delivered until it is freed or settled.
func (s *State) hold(set *Set, o record.Offset) {
	if o >= set.firstUnsettled && o < set.next && !set.Settled(o) {
		set.held += s.chunk(set, chunkOf(o)).held.add(low(o), low(o))
	}
}

// free clears the held mark of the record at o; see State.hold.
func (s *State) free(set *Set, o record.Offset) {
	k := chunkOf(o)
	if set.chunks[k] == nil || o < set.firstUnsettled {
		return
	}
	set.held -= s.chunk(set, k).held.remove(low(o), low(o))
	s.dropEmpty(set, k)
}

// Range is offsets [First, Last].
type Range struct{ First, Last record.Offset }

// Len returns how many offsets it has.
func (r Range) Len() int64 { return int64(r.Last-r.First) + 1 }
