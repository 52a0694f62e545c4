package dynamodb

import "cmp"

// update has an assignment for each attribute that it changes.
type update map[string]assignment

// assignment computes an attribute's new value from the row as it was before the update. A nil
// result removes the attribute.
type assignment func(old row) (*value, error)

func remove(row) (*value, error) { return nil, nil }

// add implements ADD for a number. A missing attribute is treated as 0.
func add(name string, n operand) assignment {
	return func(old row) (*value, error) { return sum(cmp.Or(old[name], &value{N: new("0")}), n(old), 1) }
}

// update reads clauses of SET, REMOVE and ADD.
func (p *parser) update() update {
	u := update{}
	for len(p.tokens) > 0 {
		switch {
		case p.take("SET"):
			p.clause(u, func(string) assignment { return p.assignment() })
		case p.take("REMOVE"):
			p.clause(u, func(string) assignment { return remove })
		case p.take("ADD"):
			p.clause(u, func(name string) assignment { return add(name, p.operand()) })
		default:
			p.unexpected()
		}
	}
	return u
}

// clause reads a comma-separated list of attributes, and calls the given function to parse the
// text after each attribute name.
func (p *parser) clause(u update, rest func(name string) assignment) {
	for more := true; more; more = p.take(",") {
		name := p.attribute()
		if u[name] != nil {
			p.fail("the attribute %s is changed twice.", name)
		}
		u[name] = rest(name)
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
	name, otherwise := p.arguments()
	return func(old row) *value { return cmp.Or(old[name], otherwise(old)) }
}

// attributeUpdates is the legacy form of an update expression.
type attributeUpdates map[string]struct {
	Value  *value
	Action string
}

func (all attributeUpdates) update() (update, error) {
	u := update{}
	for name, x := range all {
		if x.Action == "DELETE" && x.Value == nil {
			u[name] = remove
			continue
		}
		if err := x.Value.normalize(0); err != nil {
			return nil, err
		}
		switch x.Action {
		case "", "PUT":
			u[name] = func(row) (*value, error) { return x.Value, nil }
		case "ADD":
			u[name] = add(name, func(row) *value { return x.Value })
		default:
			return nil, errValidation.Say("The action %.20s with a value is not supported. %s", x.Action, subset)
		}
	}
	return u, nil
}
