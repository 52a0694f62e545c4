package filterpolicy

import (
	"math"
	"math/bits"
	"slices"
	"sort"
	"strings"
)

// index finds the scalars that a condition accepts, among those that a message has at one path.
type index struct {
	distinct []posting
	// sorted has the postings in each order that a test has needed, and then an entry for afterAll.
	sorted [numOrders][]entry
}

// posting is a scalar, and the position in a list of the object that has each of its occurrences.
type posting struct {
	*value
	owners []int
}

type entry struct {
	key string
	*posting
	// before is the number of owners in the preceding entries.
	before int
}

// owned is a value at any depth below the object at position owner of a list.
type owned struct {
	*value
	owner int
}

func newIndex(b *budget, scalars []owned) *index {
	x, positions := new(index), map[scalar]int{}
	for _, s := range scalars {
		b.spend(stepsToIndex, len(s.text))
		i, known := positions[s.scalar()]
		if !known {
			i = len(x.distinct)
			positions[s.scalar()], x.distinct = i, append(x.distinct, posting{value: s.value})
		}
		x.distinct[i].owners = append(x.distinct[i].owners, s.owner)
	}
	return x
}

func (x *index) inOrder(b *budget, o order) []entry {
	if x.sorted[o] != nil {
		return x.sorted[o]
	}
	entries := make([]entry, len(x.distinct), len(x.distinct)+1)
	for i := range x.distinct {
		p := &x.distinct[i]
		b.spend(stepsToIndex, len(p.text))
		entries[i] = entry{key: o.sortKey(p.scalar()), posting: p}
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	entries = append(entries, entry{key: afterAll})
	for i := range x.distinct {
		entries[i+1].before = entries[i].before + len(entries[i].owners)
	}
	x.sorted[o] = entries
	return entries
}

// within returns the entries of a span, and the number of their owners.
func (x *index) within(b *budget, o order, s span) (entries []entry, owners int) {
	all := x.inOrder(b, o)
	b.spend(bits.Len(uint(len(all))), len(s.from))
	all = all[sort.Search(len(all), func(i int) bool { return all[i].key >= s.from }):]
	n := sort.Search(len(all), func(i int) bool { return all[i].key >= s.to })
	return all[:n], all[n].before - all[0].before
}

// narrowest returns the test's region with the fewest owners, and their number.
func (x *index) narrowest(b *budget, t *test) (best region, fewest int) {
	fewest = math.MaxInt
	for _, r := range t.regions {
		sum := 0
		for _, s := range r.spans {
			_, owners := x.within(b, r.order, s)
			sum += owners
		}
		if sum < fewest {
			best, fewest = r, sum
		}
	}
	return best, fewest
}

// estimate returns an upper bound on the number of owners that anyAccepted tries.
func (x *index) estimate(b *budget, c *condition) (sum int) {
	for i := range c.tests {
		_, owners := x.narrowest(b, &c.tests[i])
		sum += owners
	}
	return sum
}

// anyAccepted reports whether f is true for an owner of a scalar that the condition accepts.
func (x *index) anyAccepted(b *budget, c *condition, f func(owner int) bool) bool {
	for i := range c.tests {
		t := &c.tests[i]
		r := t.regions[0]
		if len(t.regions) > 1 {
			r, _ = x.narrowest(b, t)
		}
		for _, s := range r.spans {
			entries, _ := x.within(b, r.order, s)
			for _, e := range entries {
				if b.exhausted() {
					return false
				}
				if t.run(b, e.value) && slices.ContainsFunc(e.owners, f) {
					return true
				}
			}
		}
	}
	return false
}

// column holds the values that all objects of a list have at one path.
type column struct {
	scalars []owned
	// unsplit are the members below the path, until child distributes them to children.
	unsplit  []ownedMember
	children map[string]*column

	// The remaining fields are nil until they are needed.
	path  []string
	index *index
	// lacking are the positions of the objects that satisfy {"exists": false} at the path.
	lacking []int
}

type ownedMember struct {
	// rest is the part of the member's name that follows the column's path.
	rest string
	owned
}

// child returns the column one level down, or nil if no object has that path. c may be nil.
func (c *column) child(b *budget, name string) *column {
	if c == nil || !b.spend(1, len(name)) {
		return nil
	}
	if c.children == nil {
		c.split(b)
	}
	child := c.children[name]
	if child != nil && child.path == nil {
		child.path = append(slices.Clip(c.path), name)
	}
	return child
}

func (c *column) split(b *budget) {
	c.children = map[string]*column{}
	for _, m := range c.unsplit {
		name, rest, dotted := strings.Cut(m.rest, ".")
		b.spend(stepsToIndex, len(name))
		child := c.children[name]
		if child == nil {
			child = new(column)
			c.children[name] = child
		}
		if dotted {
			child.unsplit = append(child.unsplit, ownedMember{rest, m.owned})
			continue
		}
		m.eachItem(b, func(item *value) {
			if item.isScalar() {
				child.scalars = append(child.scalars, owned{item, m.owner})
			}
			b.spend(len(item.items), 0)
			for i := range item.items {
				child.unsplit = append(child.unsplit, ownedMember{item.items[i].name, owned{&item.items[i], m.owner}})
			}
		})
	}
	c.unsplit = nil
}
