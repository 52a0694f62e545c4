package lease

import "github.com/polylog-mq/polylog/internal/record"

// This file has the operations on ranges of offsets that the lease sets of share groups need.
// Those sets are not notified of appends; they grow as members acquire records.

// byChunk calls fn with the part of r in each chunk.
func (r Range) byChunk(fn func(chunk uint64, lo, hi uint16)) {
	for o := r.First; o <= r.Last; {
		end := min(o|chunkMask, r.Last)
		fn(chunkOf(o), low(o), low(end))
		o = end + 1
	}
}

// extend grows a set to include the records below the given offset.
func (s *State) extend(set *Set, next record.Offset) {
	if next > set.next {
		s.touch(set)
		set.next = next
	}
}

// holdRange marks a range of unsettled records as held, and first extends the set if the range
// goes beyond its end.
func (s *State) holdRange(set *Set, r Range) {
	s.extend(set, r.Last+1)
	r.byChunk(func(k uint64, lo, hi uint16) { set.held += s.chunk(set, k).held.add(lo, hi) })
}

// unsettle makes settled records ready again, and lowers the first unsettled offset if needed.
func (s *State) unsettle(set *Set, r Range) {
	s.touch(set)
	Range{r.First, set.firstUnsettled - 1}.byChunk(func(k uint64, lo, hi uint16) { set.settled += s.chunk(set, k).settled.add(lo, hi) })
	set.firstUnsettled = min(set.firstUnsettled, r.First)
	r.byChunk(func(k uint64, lo, hi uint16) {
		set.settled -= s.chunk(set, k).settled.remove(lo, hi)
		s.dropEmpty(set, k)
	})
}

// sameAttempts returns the return count of the record at o, and the end of the run of records
// with that count. The run stops at limit, which must not lie beyond o's chunk.
func (s *Set) sameAttempts(o, limit record.Offset) (attempts int32, end record.Offset) {
	c := s.chunks[chunkOf(o)]
	if c == nil {
		return 0, limit
	}
	i, found := c.findReturns(low(o))
	switch {
	case i == len(c.returns):
		return 0, limit
	case !found:
		return 0, min(limit, o+record.Offset(c.returns[i].at-low(o)))
	}
	n := c.returns[i].attempts
	for end = o; end < limit && i < len(c.returns) && c.returns[i] == (returnCount{low(end), n}); i++ {
		end++
	}
	return int32(n), end
}
