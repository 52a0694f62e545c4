package filterpolicy

import (
	"math"
	"slices"
	"strings"
)

// Attribute is an attribute of a message.
type Attribute struct {
	Name string
	// Type is SNS's DataType: String, String.Array, Number or Binary, with any custom suffix.
	Type  string
	Value string
}

// Message is what policies are matched against. It keeps the parsed form of its attributes and
// body for the next policy, so it must not be changed after the first call of Matches, nor used
// by two goroutines at once.
type Message struct {
	Attributes []Attribute
	Body       []byte

	parsed [Body + 1]struct {
		done, valid bool
		members     members
	}
	budget budget
}

// Costly reports whether the policies so far have taken an eighth of the message's steps.
func (m *Message) Costly() bool { return m.budget.spent > m.budget.limit/8 }

// Matches reports whether the policy accepts the message. The only error is ErrTooCostly.
func (p *Policy) Matches(m *Message) (bool, error) {
	if len(p.alternatives) == 0 {
		return true, nil
	}
	if m.budget.limit == 0 {
		m.budget.limit = maxSteps + maxStepsPerByte*len(m.Body)
		for _, a := range m.Attributes {
			m.budget.limit += maxStepsPerByte * len(a.Value)
		}
	}
	o, valid := m.members(p.scope)
	matched := valid && slices.ContainsFunc(p.alternatives, func(root *key) bool { return root.matchesObject(&m.budget, o) })
	if m.budget.exhausted() {
		return false, ErrTooCostly
	}
	return matched, nil
}

// members returns the attributes or the body as the members of an object, and false if the
// message has nothing to filter in that scope.
func (m *Message) members(scope Scope) (members, bool) {
	cache := &m.parsed[scope]
	switch {
	case cache.done:
	case scope == Body:
		body, err := parse(m.Body)
		cache.valid = err == nil && body.kind == object
		if cache.valid {
			cache.members = cache.members.with(body.items).sorted()
		}
	default:
		values := make([]value, 0, len(m.Attributes))
		for _, a := range m.Attributes {
			if v, ok := a.parse(); ok {
				v.name = a.Name
				values = append(values, v)
			}
		}
		cache.members, cache.valid = cache.members.with(values).sorted(), len(m.Attributes) > 0
	}
	cache.done = true
	return cache.members, cache.valid
}

// parse reports false for an attribute that policies ignore.
func (a Attribute) parse() (value, bool) {
	base, suffix, _ := strings.Cut(a.Type, ".")
	suffix, _, _ = strings.Cut(suffix, ".")
	switch {
	case base == "String" && suffix == "Array":
		v, err := parse([]byte(a.Value))
		return v, err == nil
	case base == "String":
		return value{kind: text, text: a.Value}, true
	case base == "Number":
		return parseNumber(a.Value)
	default:
		return value{}, false
	}
}

// matchesObject reports whether an object satisfies every key below k.
func (k *key) matchesObject(b *budget, o members) bool {
	if b.exhausted() {
		return false
	}
	for _, child := range k.children {
		for i := range child.conditions {
			if !child.conditions[i].matches(b, o.scalars(b, child.name)) {
				return false
			}
		}
		if len(child.children) > 0 && !child.matchesAny(b, o.nested(b, child.name)) {
			return false
		}
	}
	return true
}

// matches reports whether a list, which may be nil, satisfies the condition.
func (c *condition) matches(b *budget, list *scalarList) bool {
	if list == nil || c.absent && !list.present {
		return c.absent
	}
	list.tests += c.values
	if list.tests > fewTests && len(list.items) > fewScalars {
		if list.index == nil {
			list.index = newIndex(b, list.items)
		}
		return list.index.anyAccepted(b, c, func(int) bool { return true })
	}
	for i := range c.tests {
		for _, item := range list.items {
			if c.tests[i].run(b, item.value) {
				return true
			}
		}
	}
	return false
}

// matchesAny reports whether one object of a list satisfies every key below k.
func (k *key) matchesAny(b *budget, list *objectList) bool {
	if len(list.items) == 1 {
		return k.matchesObject(b, list.items[0])
	}
	best := candidates{count: math.MaxInt}
	list.tests += k.tests
	if list.tests > fewTests {
		list.narrow(b, k, list.columns(b), &best)
	}
	switch {
	case best.count == 0:
		return false
	case best.condition == nil:
		return slices.ContainsFunc(list.items, func(o members) bool { return k.matchesObject(b, o) })
	}
	try := func(i int) bool {
		fresh := list.tried[i] != list.tests
		list.tried[i] = list.tests
		return b.spend(1, 0) && fresh && k.matchesObject(b, list.items[i])
	}
	return best.condition.absent && slices.ContainsFunc(best.column.lacking, try) || best.column.index.anyAccepted(b, best.condition, try)
}

// candidates are the objects of a list that satisfy one condition. There are at most count.
type candidates struct {
	condition *condition
	column    *column
	count     int
}

// columns returns the list's root column.
func (l *objectList) columns(b *budget) *column {
	if l.root == nil {
		l.root, l.tried = new(column), make([]int, len(l.items))
		for i, o := range l.items {
			b.spend(len(o), 0)
			for _, m := range o {
				l.root.unsplit = append(l.root.unsplit, ownedMember{m.name, owned{m.value, i}})
			}
		}
	}
	return l.root
}

// narrow replaces best if a condition below k has fewer candidates. at is k's column, or nil.
func (l *objectList) narrow(b *budget, k *key, at *column, best *candidates) {
	for _, child := range k.children {
		if best.count == 0 || !b.spend(1, 0) {
			return
		}
		below := at.child(b, child.name)
		for i := range child.conditions {
			if n := l.estimate(b, &child.conditions[i], below); n < best.count {
				*best = candidates{&child.conditions[i], below, n}
			}
		}
		l.narrow(b, child, below, best)
	}
}

// estimate prepares a column for a condition, and returns an upper bound on the objects that satisfy
// it. It returns math.MaxInt if most objects do because they lack the path.
func (l *objectList) estimate(b *budget, c *condition, at *column) int {
	switch {
	case c.absent && (at == nil || len(at.scalars) < len(l.items)/2):
		return math.MaxInt
	case at == nil:
		return 0
	case at.index == nil:
		at.index = newIndex(b, at.scalars)
	}
	if !c.absent {
		return at.index.estimate(b, c)
	}
	if at.lacking == nil {
		at.lacking = []int{}
		for i, o := range l.items {
			if o.lacks(b, at.path) {
				at.lacking = append(at.lacking, i)
			}
		}
	}
	return len(at.lacking) + at.index.estimate(b, c)
}
