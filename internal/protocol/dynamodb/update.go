package dynamodb

import (
	"cmp"
	"maps"
	"slices"
)

// update is the tree of the paths that a request changes; the root stands for the row. A leaf
// has an assignment. Any other node has the steps into one map or one list.
type update struct {
	assign assignment
	steps  map[step]*update
}

// assignment computes a new value from the row as it was before the update. A nil result
// removes the value.
type assignment func(old row) (*value, error)

func remove(row) (*value, error) { return nil, nil }

// add implements ADD for a number. A missing value is treated as 0.
func add(to path, n operand) assignment {
	return func(old row) (*value, error) {
		if kind := n(old).kind(); kind == "SS" || kind == "NS" || kind == "BS" {
			return nil, unsupported("ADD to a set", "ADD takes only numbers. %s", subset)
		}
		return sum(cmp.Or(to.in(old), &value{N: new("0")}), n(old), 1)
	}
}

// insert adds a leaf. It reports false if an earlier path is the same, contains this one or is
// part of it.
func (u *update) insert(at path, assign assignment) bool {
	for _, s := range at {
		if u.assign != nil {
			return false
		}
		if u.steps == nil {
			u.steps = map[step]*update{}
		}
		if u.steps[s] == nil {
			u.steps[s] = new(update)
		}
		u = u.steps[s]
	}
	free := u.assign == nil && u.steps == nil
	u.assign = assign
	return free
}

// sorted returns a node's steps, with a list's indexes in ascending order.
func (u *update) sorted() []step {
	return slices.SortedFunc(maps.Keys(u.steps), func(a, b step) int { return cmp.Compare(a.index, b.index) })
}

// apply returns the row of a key after the update. It creates one if there was none.
func (u *update) apply(key, old row) (row, error) {
	for name := range key {
		if u.steps[step{name: name}] != nil {
			return nil, errValidation.Say("Cannot update attribute %s. This attribute is part of the key", name)
		}
	}
	whole := maps.Clone(key)
	maps.Copy(whole, old)
	room := maxRow
	v, err := u.changed(&value{M: whole}, old, -1, &room)
	if err != nil {
		return nil, err
	}
	return v.M, nil
}

// changed returns what becomes of v, the value at this node; nil stands for no value. It leaves
// v and old as they are. depth is as for value.normalize. room is the number of bytes that may
// still be assigned, since an expression may copy one large value many times.
func (u *update) changed(v *value, old row, depth int, room *int) (*value, error) {
	if u.assign != nil {
		assigned, err := u.assign(old)
		if assigned == nil || err != nil {
			return nil, err
		}
		b, err := encode(assigned, *room)
		*room -= len(b)
		if err == nil && depth > 0 {
			err = assigned.normalize(depth) // the value is nested deeper than where it came from
		}
		return assigned, err
	}
	v = cmp.Or(v, new(value))
	result := &value{M: maps.Clone(v.M), L: slices.Clone(v.L)}
	for _, s := range u.sorted() {
		if s.inList && v.L == nil || !s.inList && v.M == nil {
			return nil, errValidation.Say("The document path provided in the update expression is invalid for update")
		}
		part, err := u.steps[s].changed(s.in(v), old, depth+1, room)
		switch {
		case err != nil:
			return nil, err
		case s.inList && s.index < len(v.L):
			result.L[s.index] = part
		case s.inList:
			result.L = append(result.L, part)
		case part == nil:
			delete(result.M, s.name)
		default:
			result.M[s.name] = part
		}
	}
	// Removed elements go last, because every index refers to the list before the update.
	result.L = slices.DeleteFunc(result.L, func(element *value) bool { return element == nil })
	return result, nil
}

// touched returns the parts of a row that are at the update's paths, nil if there are none.
func (u *update) touched(r row) row {
	if v := u.project(&value{M: r}); v != nil {
		return v.M
	}
	return nil
}

// project is touched for the value at this node. The elements of a list move together.
func (u *update) project(v *value) *value {
	if u.assign != nil {
		return v
	}
	members, elements := row{}, []*value(nil)
	for _, s := range u.sorted() {
		switch part := u.steps[s].project(s.in(v)); {
		case part == nil:
		case s.inList:
			elements = append(elements, part)
		default:
			members[s.name] = part
		}
	}
	switch {
	case len(elements) > 0:
		return &value{L: elements}
	case len(members) > 0:
		return &value{M: members}
	}
	return nil
}

// update reads clauses of SET, REMOVE and ADD.
func (p *parser) update() *update {
	u := new(update)
	for len(p.tokens) > 0 {
		switch {
		case p.take("SET"):
			p.clause(u, func(path) assignment { return p.assignment() })
		case p.take("REMOVE"):
			p.clause(u, func(path) assignment { return remove })
		case p.take("ADD"):
			p.clause(u, func(at path) assignment { return add(at, p.operand()) })
		default:
			p.unexpected()
		}
	}
	return u
}

// clause reads a comma-separated list of paths, and calls the given function to parse the text
// after each.
func (p *parser) clause(u *update, rest func(path) assignment) {
	for more := true; more; more = p.take(",") {
		if at := p.path(); !u.insert(at, rest(at)) {
			p.fail("the attribute %s, or a part of it, is changed twice.", at[0].name)
		}
	}
}

// assignment reads "=" and a value, or the sum or difference of two.
func (p *parser) assignment() assignment {
	p.expect("=")
	a, sign := p.source(), int64(1)
	switch {
	case p.take("-"):
		sign = -1
	case !p.take("+"):
		return func(old row) (*value, error) {
			if v := a(old); v != nil {
				return v, nil
			}
			return nil, errValidation.Say("The provided expression refers to an attribute that does not exist in the item")
		}
	}
	b := p.source()
	return func(old row) (*value, error) { return sum(a(old), b(old), sign) }
}

func (p *parser) source() operand {
	if !p.take("if_not_exists") {
		return p.operand()
	}
	v, otherwise := p.arguments()
	return func(old row) *value { return cmp.Or(v(old), otherwise(old)) }
}

// attributeUpdates is the legacy form of an update expression.
type attributeUpdates map[string]struct {
	Value  *value
	Action string
}

func (all attributeUpdates) update() (*update, error) {
	u := new(update)
	for name, x := range all {
		at := path{{name: name}} // a dot is part of the name here
		if x.Action == "DELETE" && x.Value == nil {
			u.insert(at, remove)
			continue
		}
		if err := x.Value.normalize(0); err != nil {
			return nil, err
		}
		switch x.Action {
		case "", "PUT":
			u.insert(at, func(row) (*value, error) { return x.Value, nil })
		case "ADD":
			u.insert(at, add(at, func(row) *value { return x.Value }))
		default:
			return nil, unsupported("an Action with a value, other than PUT and ADD,",
				"The action %.20s with a value is not supported. %s", x.Action, subset)
		}
	}
	return u, nil
}

// onlyDeletes reports whether there are actions, and all are DELETE.
func (all attributeUpdates) onlyDeletes() bool {
	for _, x := range all {
		if x.Action != "DELETE" {
			return false
		}
	}
	return len(all) > 0
}
