package filter

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

func (s *Set) compileSQL(v wire.Value) (expression, error) {
	text := v.Bytes()
	if v.Kind() != wire.KindString || !utf8.Valid(text) || utf8.RuneCount(text) > maxLength {
		return nil, fmt.Errorf("expected a string of at most %d characters", maxLength)
	}
	tokens, err := tokenize(string(text))
	if err != nil {
		return nil, err
	}
	p := parser{set: s, tokens: tokens}
	e := p.or()
	p.expect("")
	return e, p.err
}

// parser compiles SQL by recursive descent, with a method for each level of precedence. After an
// error it has no more tokens, and its results must not be evaluated.
type parser struct {
	set    *Set
	tokens []string
	err    error
}

func (p *parser) fail(err error) { p.tokens, p.err = nil, cmp.Or(p.err, err) }

// check fails at the token, unless ok.
func (p *parser) check(ok bool, token string) {
	if !ok && token == "" {
		p.fail(errors.New("the expression is incomplete"))
	} else if !ok {
		p.fail(fmt.Errorf("unexpected or unsupported %.32q", token))
	}
}

// next takes a token, or returns "" at the end.
func (p *parser) next() (token string) {
	if len(p.tokens) > 0 {
		token, p.tokens = p.tokens[0], p.tokens[1:]
	}
	return token
}

func (p *parser) at(tokens ...string) bool {
	return len(p.tokens) > 0 && slices.Contains(tokens, p.tokens[0])
}

func (p *parser) accept(token string) bool { return p.at(token) && p.next() == token }

func (p *parser) expect(want string) {
	token := p.next()
	p.check(token == want, token)
}

func (p *parser) or() expression {
	e := p.and()
	for p.accept("OR") {
		e = connective(true, e, p.and())
	}
	return e
}

func (p *parser) and() expression {
	e := p.predicate()
	for p.accept("AND") {
		e = connective(false, e, p.predicate())
	}
	return e
}

func (p *parser) predicate() expression {
	if p.accept("NOT") {
		return not(p.predicate())
	}
	if len(p.tokens) > 1 && p.tokens[1] == "IS" {
		e := p.variable(p.next())
		p.expect("IS")
		negated := p.accept("NOT")
		p.expect("NULL")
		return func(s *Set) value { return boolean((e(s).kind == kindNull) != negated) }
	}
	e := p.sum()
	switch {
	case p.at("=", "<>", "!=", "<", "<=", ">", ">="):
		return operation(compare, e, p.next(), p.sum())
	case p.accept("NOT"):
		return not(p.likeOrIn(e))
	case p.at("LIKE", "IN"):
		return p.likeOrIn(e)
	}
	return e
}

func (p *parser) likeOrIn(operand expression) expression {
	if p.accept("LIKE") {
		return p.like(operand)
	}
	p.expect("IN")
	p.expect("(")
	list := []expression{p.sum()}
	for p.accept(",") {
		list = append(list, p.sum())
	}
	p.expect(")")
	return func(s *Set) value {
		v := operand(s)
		if v.kind == kindNull {
			return v
		}
		return boolean(slices.ContainsFunc(list, func(e expression) bool { return v.equals(e(s)) }))
	}
}

func (p *parser) like(operand expression) expression {
	text, escape := p.text(), ""
	if p.accept("ESCAPE") {
		escape = p.text()
		if utf8.RuneCountInString(escape) != 1 {
			p.fail(errors.New("ESCAPE takes one character"))
		}
	}
	like, err := compileLike(text, escape)
	if err != nil {
		p.fail(err)
	}
	return func(s *Set) value { return like.match(operand(s)) }
}

func (p *parser) text() string {
	token := p.next()
	s, ok := unquote(token)
	p.check(ok, token)
	return s
}

func (p *parser) sum() expression {
	e := p.product()
	for p.at("+", "-") {
		e = operation(calculate, e, p.next(), p.product())
	}
	return e
}

func (p *parser) product() expression {
	e := p.factor()
	for p.at("*", "/", "%") {
		e = operation(calculate, e, p.next(), p.factor())
	}
	return e
}

func (p *parser) factor() expression {
	if p.at("+", "-") {
		return operation(calculate, constant(signed(0)), p.next(), p.primary())
	}
	return p.primary()
}

func (p *parser) primary() expression {
	token := p.next()
	switch token {
	case "(":
		e := p.or()
		p.expect(")")
		return e
	case "UTC":
		p.expect("(")
		p.expect(")")
		system := clock.System()
		return func(s *Set) value { return signed(cmp.Or(s.Clock, system).Now().UnixMilli()) }
	}
	if v := literal(token); v.kind != kindNull {
		return constant(v)
	}
	return p.variable(token)
}

func (p *parser) variable(token string) expression {
	i, ok := p.set.variable(token)
	p.check(ok, token)
	return func(s *Set) value { return s.variables[i] }
}

func constant(v value) expression { return func(*Set) value { return v } }

func operation(apply func(op string, v, w value) value, left expression, op string, right expression) expression {
	return func(s *Set) value { return apply(op, left(s), right(s)) }
}

func not(e expression) expression {
	return func(s *Set) value {
		if v := e(s); v.kind == kindBool {
			return boolean(v.is(false))
		}
		return value{}
	}
}

// connective returns OR if decisive is true, and AND if it is false: an operand with that value
// decides the result, even if the other is unknown.
func connective(decisive bool, left, right expression) expression {
	return func(s *Set) value {
		v := left(s)
		if v.is(decisive) {
			return v
		}
		if w := right(s); w.is(decisive) || v.kind == kindBool && w.kind == kindBool {
			return w
		}
		return value{}
	}
}
