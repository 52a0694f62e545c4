package dynamodb

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// condition reports whether a row satisfies a condition. A missing row is nil.
type condition func(row) bool

// conditionOf compiles a condition, a filter or a key condition. An empty expression is always
// true.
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
	p.branches = true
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
		p.branches = true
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
		v, prefix := p.arguments()
		return func(r row) bool { return beginsWith(v(r), prefix(r)) }
	case p.takeFunction("contains"):
		v, part := p.arguments()
		return func(r row) bool { return contains(v(r), part(r)) }
	}
	return p.comparison()
}

func (p *parser) exists(wanted bool) condition {
	p.expect("(")
	at := p.path()
	p.expect(")")
	return func(r row) bool { return (at.in(r) != nil) == wanted }
}

func beginsWith(v, prefix *value) bool {
	kind := v.kind()
	return kind == prefix.kind() && (kind == "S" && strings.HasPrefix(*v.S, *prefix.S) || kind == "B" && bytes.HasPrefix(v.B, prefix.B))
}

// comparators maps comparison operators to their functions.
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
	a, left := p.comparand()
	switch {
	case p.take("BETWEEN"):
		low := p.operand()
		p.expect("AND")
		high := p.operand()
		return func(r row) bool { return between(a(r), low(r), high(r)) }
	case p.take("IN"):
		return p.in(a)
	}
	sign := p.peek()
	compare := comparators[sign]
	if compare == nil {
		p.unexpected()
	}
	p.take(sign)
	b, right := p.comparand()
	if sign == "=" {
		p.noteEquality(left, right)
		p.noteEquality(right, left)
	}
	return func(r row) bool { return compare(a(r), b(r)) }
}

// comparand reads an operand. It also returns the operand's token, or "" for a path into an
// attribute, which says nothing about the attribute as a whole.
func (p *parser) comparand() (o operand, token string) {
	before := p.tokens
	o = p.operand()
	if len(before)-len(p.tokens) == 1 {
		token = before[0]
	}
	return o, token
}

// noteEquality records "attribute = placeholder" in p.equalities, if placeholder names one of
// the request's expression values.
func (p *parser) noteEquality(attribute, placeholder string) {
	if v := p.ExpressionAttributeValues[placeholder]; v != nil && strings.HasPrefix(placeholder, ":") {
		p.equalities[cmp.Or(p.ExpressionAttributeNames[attribute], attribute)] = v
	}
}

// in reads the list after IN.
func (p *parser) in(a operand) condition {
	var list []operand
	p.expect("(")
	for more := true; more; more = p.take(",") {
		list = append(list, p.operand())
	}
	p.expect(")")
	return func(r row) bool { return slices.ContainsFunc(list, func(b operand) bool { return equal(a(r), b(r)) }) }
}
