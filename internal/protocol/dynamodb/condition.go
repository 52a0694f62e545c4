package dynamodb

import (
	"bytes"
	"slices"
	"strings"
)

// condition reports whether a row, nil if there is none, fulfils it.
type condition func(row) bool

// conditionOf compiles a condition, a filter or the condition on a key. An empty one holds
// always.
func (ph *placeholders) conditionOf(text string) (condition, error) {
	if text == "" {
		return func(row) bool { return true }, nil
	}
	return parse(ph, text, (*parser).or)
}

func (p *parser) or() condition {
	a := p.and()
	if !p.take("OR") {
		return a
	}
	b := p.or()
	return func(r row) bool { return a(r) || b(r) }
}

func (p *parser) and() condition {
	a := p.term()
	if !p.take("AND") {
		return a
	}
	b := p.and()
	return func(r row) bool { return a(r) && b(r) }
}

func (p *parser) term() condition {
	switch {
	case p.take("NOT"):
		c := p.term()
		return func(r row) bool { return !c(r) }
	case p.take("("):
		c := p.or()
		p.expect(")")
		return c
	case p.take("attribute_exists"):
		return p.exists(true)
	case p.take("attribute_not_exists"):
		return p.exists(false)
	case p.take("begins_with"):
		name, prefix := p.arguments()
		return func(r row) bool { return beginsWith(r[name], prefix(r)) }
	}
	return p.comparison()
}

func (p *parser) exists(wanted bool) condition {
	p.expect("(")
	name := p.attribute()
	p.expect(")")
	return func(r row) bool { return (r[name] != nil) == wanted }
}

func beginsWith(v, prefix *value) bool {
	kind := v.kind()
	return kind == prefix.kind() && (kind == "S" && strings.HasPrefix(*v.S, *prefix.S) || kind == "B" && bytes.HasPrefix(v.B, prefix.B))
}

// comparators are the comparisons by their signs.
var comparators = map[string]func(a, b *value) bool{
	"=": equal, "<>": func(a, b *value) bool { return !equal(a, b) },
	"<": ordered(-1), "<=": ordered(-1, 0), ">": ordered(1), ">=": ordered(0, 1),
}

func ordered(wanted ...int) func(a, b *value) bool {
	return func(a, b *value) bool {
		n, ok := order(a, b)
		return ok && slices.Contains(wanted, n)
	}
}

func (p *parser) comparison() condition {
	a := p.operand()
	compare := comparators[p.peek()]
	if compare == nil {
		p.unexpected()
	}
	p.take(p.peek())
	b := p.operand()
	return func(r row) bool { return compare(a(r), b(r)) }
}

// expectations are a condition in the form from before expressions, in which KCL states
// those on leases: each attribute has a value, or does not exist.
type expectations map[string]struct {
	Value  *value
	Exists *bool
}

func (all expectations) condition() (condition, error) {
	for name, e := range all {
		if exists := e.Exists == nil || *e.Exists; exists != (e.Value != nil) {
			return nil, errValidation.Say("Expected must have either a Value or Exists set to false for attribute %s.", name)
		}
		if e.Value == nil {
			continue
		}
		if err := e.Value.normalize(0); err != nil {
			return nil, err
		}
	}
	return func(r row) bool {
		for name, e := range all {
			if (e.Value != nil || r[name] != nil) && !equal(e.Value, r[name]) {
				return false
			}
		}
		return true
	}, nil
}
