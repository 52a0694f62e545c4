package filterpolicy

import (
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
		members     []value
	}
}

// Matches reports whether the policy accepts the message.
func (p *Policy) Matches(m *Message) bool {
	if len(p.alternatives) == 0 {
		return true
	}
	members, valid := m.members(p.scope)
	if !valid {
		return false
	}
	for _, root := range p.alternatives {
		if root.matchesObject(members) {
			return true
		}
	}
	return false
}

// members returns the attributes or the body as the members of an object, and false if the
// message has nothing to filter in that scope.
func (m *Message) members(scope Scope) ([]value, bool) {
	cache := &m.parsed[scope]
	switch {
	case cache.done:
	case scope == Body:
		body, err := parse(m.Body)
		cache.members, cache.valid = body.items, err == nil && body.kind == object
	default:
		cache.members, cache.valid = make([]value, 0, len(m.Attributes)), len(m.Attributes) > 0
		for _, a := range m.Attributes {
			if v, ok := a.parse(); ok {
				v.name = a.Name
				cache.members = append(cache.members, v)
			}
		}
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
func (k *key) matchesObject(members []value) bool {
	for _, child := range k.children {
		for i := range child.conditions {
			if !child.conditions[i].matches(members, child.name) {
				return false
			}
		}
		if len(child.children) > 0 && !child.matchesNested(members) {
			return false
		}
	}
	return true
}

// matchesNested reports whether one of the objects that members has under k's name satisfies the
// keys below k. A missing object counts as an empty one.
func (k *key) matchesNested(members []value) bool {
	var merged []value
	inArray := false
	for i := range members {
		m := &members[i]
		rest, ok := strings.CutPrefix(m.name, k.name)
		switch {
		case !ok:
		case strings.HasPrefix(rest, "."):
			merged = append(merged, *m)
			merged[len(merged)-1].name = rest[1:]
		case rest != "":
		case m.kind == object && merged == nil:
			// The capacity is cut so that a later append copies the cached members.
			merged = slices.Clip(m.items)
		case m.kind == object:
			merged = append(merged, m.items...)
		case m.kind == array:
			matched := m.anyItem(func(item *value) bool {
				inArray = inArray || item.kind == object
				return item.kind == object && k.matchesObject(item.items)
			})
			if matched {
				return true
			}
		}
	}
	return (len(merged) > 0 || !inArray) && k.matchesObject(merged)
}

// matches reports whether the members of the given name satisfy the condition.
func (c *condition) matches(members []value, name string) bool {
	present := false
	for i := range members {
		matched := members[i].name == name && members[i].anyItem(func(item *value) bool {
			present = present || item.isScalar() && item.kind != null
			return item.isScalar() && c.accepts(item)
		})
		if matched {
			return true
		}
	}
	return c.absent && !present
}

// anyItem reports whether f accepts v or, if v is an array, one of its items at any depth.
func (v *value) anyItem(f func(*value) bool) bool {
	if v.kind != array {
		return f(v)
	}
	for i := range v.items {
		if v.items[i].anyItem(f) {
			return true
		}
	}
	return false
}
