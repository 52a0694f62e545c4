package lease

import (
	"cmp"
	"slices"
	"sort"
)

// A chunk is chunkSize consecutive offsets, stored in one page.
const (
	chunkBits = 13
	chunkSize = 1 << chunkBits
	chunkMask = chunkSize - 1
)

// span is offsets [lo, hi] of a chunk.
type span struct{ lo, hi uint16 }

func (s span) len() int64 { return int64(s.hi-s.lo) + 1 }

// spans is a set of offsets of a chunk: spans in order that do not touch each
// other.
type spans []span

// find returns the first span that ends at or after o.
func (s spans) find(o uint16) int {
	return sort.Search(len(s), func(i int) bool { return s[i].hi >= o })
}

// size counts the offsets.
func (s spans) size() (n int64) {
	for _, x := range s {
		n += x.len()
	}
	return n
}

// add adds the offsets [lo, hi] and returns how many of them are new.
func (s *spans) add(lo, hi uint16) int64 {
	first := s.find(lo)
	if first > 0 && (*s)[first-1].hi+1 == lo { // the range is adjacent to the previous span
		first--
	}
	merged, last, had := span{lo, hi}, first, int64(0)
	for ; last < len(*s) && int((*s)[last].lo) <= int(hi)+1; last++ {
		x := (*s)[last]
		had += x.len()
		merged.lo, merged.hi = min(merged.lo, x.lo), max(merged.hi, x.hi)
	}
	*s = slices.Replace(*s, first, last, merged)
	return merged.len() - had
}

// remove takes [lo, hi] out and returns how many offsets were removed.
func (s *spans) remove(lo, hi uint16) (gone int64) {
	first := s.find(lo)
	last := first
	var keep [2]span
	kept := keep[:0]
	for ; last < len(*s) && (*s)[last].lo <= hi; last++ {
		x := (*s)[last]
		gone += x.len()
		if x.lo < lo {
			kept = append(kept, span{x.lo, lo - 1})
			gone -= kept[len(kept)-1].len()
		}
		if x.hi > hi {
			kept = append(kept, span{hi + 1, x.hi})
			gone -= kept[len(kept)-1].len()
		}
	}
	if gone > 0 {
		*s = slices.Replace(*s, first, last, kept...)
	}
	return gone
}

// returnCount is the return count of an unsettled record in a chunk.
type returnCount struct {
	at       uint16
	attempts uint16
}

// container is the state of a chunk that is neither fully settled nor untouched: settled
// offsets, held offsets (unsettled but not deliverable, such as records that are delayed or
// being dead-lettered), and return counts.
type container struct {
	settled, held offsets
	returns       []returnCount
	cut           uint32 // the value of State.cut when last marked dirty
}

// empty reports whether the container holds no state.
func (c *container) empty() bool {
	return c.settled.empty() && c.held.empty() && len(c.returns) == 0
}

// settle settles [lo, hi]. It returns how many of those offsets were newly settled, and how
// many were held.
func (c *container) settle(lo, hi uint16) (fresh, held int64) {
	c.clearReturns(lo, hi)
	return c.settled.add(lo, hi), c.held.remove(lo, hi)
}

// forget clears the state of the offsets [lo, hi], and returns how many of them were settled
// and how many were held.
func (c *container) forget(lo, hi uint16) (settled, held int64) {
	c.clearReturns(lo, hi)
	return c.settled.remove(lo, hi), c.held.remove(lo, hi)
}

// findReturns returns the first return count at or after o.
func (c *container) findReturns(o uint16) (int, bool) {
	return slices.BinarySearchFunc(c.returns, o, func(t returnCount, o uint16) int { return cmp.Compare(t.at, o) })
}

func (c *container) attempts(o uint16) uint16 {
	if i, ok := c.findReturns(o); ok {
		return c.returns[i].attempts
	}
	return 0
}

// countReturn counts a return and returns the total.
func (c *container) countReturn(o uint16) uint16 {
	i, ok := c.findReturns(o)
	if !ok {
		c.returns = slices.Insert(c.returns, i, returnCount{at: o})
	}
	if c.returns[i].attempts < maxAttempts {
		c.returns[i].attempts++
	}
	return c.returns[i].attempts
}

// setCount replaces how often a record was returned.
func (c *container) setCount(o, n uint16) {
	c.clearReturns(o, o)
	if n > 0 {
		i, _ := c.findReturns(o)
		c.returns = slices.Insert(c.returns, i, returnCount{o, n})
	}
}

func (c *container) clearReturns(lo, hi uint16) {
	if len(c.returns) == 0 {
		return
	}
	from, _ := c.findReturns(lo)
	to := from
	for to < len(c.returns) && c.returns[to].at <= hi {
		to++
	}
	c.returns = slices.Delete(c.returns, from, to)
}
