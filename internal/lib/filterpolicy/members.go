package filterpolicy

import (
	"slices"
	"sort"
	"strings"
)

// members is an object of a message, sorted by name. A name may be repeated.
type members []member

type member struct {
	// name lacks the leading levels of a dotted name that the enclosing objects stand for.
	name  string
	value *value
	// scalars and nested cache the results of the methods of members, in the first member that
	// contributes to them.
	scalars *scalarList
	nested  *objectList
}

// scalarList is the scalars that an object has under one name.
type scalarList struct {
	items []owned
	// present is set if an item is not null.
	present bool
	// tests counts the tests that have asked for the items; see fewTests.
	tests int
	index *index
}

// objectList is the objects that an object has under one name. It is never empty.
type objectList struct {
	items []members
	// tests counts the tests that have asked for the items; see fewTests.
	tests int
	// root is the column of the empty path, nil until it is needed.
	root *column
	// tried has, for each item, the value that tests had when the item was last tried.
	tried []int
}

// missingObject stands for an object that a message lacks. Like every list of one item, it is
// never changed.
var missingObject = &objectList{items: []members{nil}}

// with appends the members of a parsed object, unsorted.
func (o members) with(values []value) members {
	o = slices.Grow(o, len(values))
	for i := range values {
		o = append(o, member{name: values[i].name, value: &values[i]})
	}
	return o
}

func (o members) sorted() members {
	slices.SortFunc(o, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return o
}

// named returns the members that have a name.
func (o members) named(name string) members {
	o = o[sort.Search(len(o), func(i int) bool { return o[i].name >= name }):]
	return o[:sort.Search(len(o), func(i int) bool { return o[i].name != name })]
}

// below returns the members whose names start with a name and a dot.
func (o members) below(name string) members {
	prefix := name + "."
	o = o[sort.Search(len(o), func(i int) bool { return o[i].name >= prefix }):]
	return o[:sort.Search(len(o), func(i int) bool { return !strings.HasPrefix(o[i].name, prefix) })]
}

// scalars returns the scalars under a name, or nil if no member has it.
func (o members) scalars(b *budget, name string) *scalarList {
	b.spend(stepsToFind, len(name))
	o = o.named(name)
	if len(o) == 0 {
		return nil
	}
	if o[0].scalars == nil {
		list := new(scalarList)
		for _, m := range o {
			m.value.eachItem(b, func(item *value) {
				if item.isScalar() {
					list.items, list.present = append(list.items, owned{value: item}), list.present || item.kind != null
				}
			})
		}
		o[0].scalars = list
	}
	return o[0].scalars
}

// nested returns the objects under a name that has no dot. Each object in an array is one item, and
// all other objects and dotted names together are another.
func (o members) nested(b *budget, name string) *objectList {
	b.spend(stepsToFind, len(name))
	first := o.named(name)
	if len(first) == 0 {
		first = o.below(name)
		if len(first) == 0 {
			return missingObject
		}
	}
	if first[0].nested != nil {
		return first[0].nested
	}
	list := new(objectList)
	var merged members
	for _, m := range o.below(name) {
		merged = append(merged, member{name: m.name[len(name)+1:], value: m.value})
	}
	for _, m := range o.named(name) {
		if m.value.kind == object {
			merged = merged.with(m.value.items)
			continue
		}
		m.value.eachItem(b, func(item *value) {
			if item.kind == object {
				list.items = append(list.items, members(nil).with(item.items).sorted())
			}
		})
	}
	if len(merged) > 0 || len(list.items) == 0 {
		list.items = append(list.items, merged.sorted())
	}
	first[0].nested = list
	return list
}

// lacks reports whether the object satisfies {"exists": false} at a path.
func (o members) lacks(b *budget, path []string) bool {
	if len(path) == 1 {
		list := o.scalars(b, path[0])
		return list == nil || !list.present
	}
	return !b.exhausted() && slices.ContainsFunc(o.nested(b, path[0]).items, func(item members) bool { return item.lacks(b, path[1:]) })
}

// eachItem calls f for v or, if v is an array, for its items at any depth.
func (v *value) eachItem(b *budget, f func(*value)) {
	b.spend(1, 0)
	if v.kind != array {
		f(v)
		return
	}
	for i := range v.items {
		v.items[i].eachItem(b, f)
	}
}
