package lease

import "github.com/polylog-mq/polylog/internal/record"

// The sets of shares change by ranges, and are not told of appends: they grow as records
// are handed out.

// byChunk calls fn with the part of r in each chunk.
func (r Range) byChunk(fn func(chunk uint64, lo, hi uint16)) {
	for o := r.First; o <= r.Last; {
		end := min(o|chunkMask, r.Last)
		fn(chunkOf(o), low(o), low(end))
		o = end + 1
	}
}

// extend takes the records below next into a set.
func (s *State) extend(set *Set, next record.Offset) {
	if next > set.next {
		s.touch(set)
		set.next = next
	}
}

// skipTo settles everything below o, in the set or beyond it.
func (s *State) skipTo(set *Set, o record.Offset) {
	s.extend(set, o)
	s.settle(set, set.firstUnsettled, o-1)
}

// holdRange holds records that are not settled, in the set or beyond it.
func (s *State) holdRange(set *Set, r Range) {
	s.extend(set, r.Last+1)
	r.byChunk(func(k uint64, lo, hi uint16) { set.held += s.chunk(set, k).held.add(lo, hi) })
}

// unsettle makes settled records ready again, and lowers the floor if they lie below it.
func (s *State) unsettle(set *Set, r Range) {
	s.touch(set)
	Range{r.First, set.firstUnsettled - 1}.byChunk(func(k uint64, lo, hi uint16) { set.settled += s.chunk(set, k).settled.add(lo, hi) })
	set.firstUnsettled = min(set.firstUnsettled, r.First)
	r.byChunk(func(k uint64, lo, hi uint16) {
		set.settled -= s.chunk(set, k).settled.remove(lo, hi)
		s.dropEmpty(set, k)
	})
}

// sameAttempts returns how often the record at o was returned, and where the records
// with that count end, at most at limit, which must not lie beyond o's chunk.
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
