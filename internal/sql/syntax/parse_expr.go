package syntax

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// precedence says how tightly an operator binds. All binary operators group from the left.
type precedence uint8

const (
	orLevel precedence = iota + 1
	andLevel
	notLevel
	compareLevel
	concatLevel
	addLevel
	multiplyLevel
	signLevel
	postfixLevel
)

// operatorLevel returns the precedence of what follows an operand, or 0 if it is no operator.
func operatorLevel(op string) precedence {
	switch op {
	case "OR":
		return orLevel
	case "AND":
		return andLevel
	case "=", "<>", "!=", "<", "<=", ">", ">=", "IS", "NOT", "IN", "BETWEEN", "LIKE", "ILIKE", "IS DISTINCT FROM", "IS NOT DISTINCT FROM":
		return compareLevel
	case "||":
		return concatLevel
	case "+", "-":
		return addLevel
	case "*", "/", "%":
		return multiplyLevel
	case "[", "->", "->>", "::":
		return postfixLevel
	}
	return 0
}

func (p *parser) expr() Expr { return p.exprFrom(orLevel) }

// exprFrom parses an expression whose operators bind at least as tightly as level.
func (p *parser) exprFrom(level precedence) Expr {
	// A level of the tree takes two levels here if it is in parentheses.
	p.depth++
	if p.depth > 2*MaxDepth+1 {
		failTooDeep(p.token)
	}
	e := p.prefix()
	for p.atOperator(level) {
		e = p.operator(e)
	}
	p.depth--
	if p.depth == 0 {
		checkDepth(e, MaxDepth) // a chain such as a + b + c deepens the tree without recursion
	}
	return e
}

func failTooDeep(at Node) {
	failAt(at, "the expression is nested more than %d levels deep; split it into several columns or queries", MaxDepth)
}

func checkDepth(e Expr, left int) {
	if left == 0 {
		failTooDeep(e)
	}
	for _, operand := range Operands(e) {
		checkDepth(operand, left-1)
	}
}

func (p *parser) operator(left Expr) Expr {
	t := p.advance()
	level := operatorLevel(t.text)
	switch t.text {
	case "AND", "OR":
		e := &Logical{Pos: t.Pos, Op: t.text, Operands: []Expr{left, p.exprFrom(level + 1)}}
		for p.accept(t.text) {
			e.Operands = append(e.Operands, p.exprFrom(level+1))
		}
		return e
	case "[":
		e := &Subscript{Pos: t.Pos, X: left, Index: p.expr()}
		p.expect("]")
		return e
	case "::":
		return p.postfixCast(t.Pos, left)
	case "->", "->>":
		if t.is("->>") || p.token.kind == stringToken || p.token.kind == numberToken {
			return p.jsonText(left)
		}
		return &Field{Pos: t.Pos, X: left, Name: p.memberName("the name of a field")}
	case "IS":
		not := p.accept("NOT")
		switch word := p.oneOf("NULL", "TRUE", "FALSE", "DISTINCT"); word {
		case "NULL":
			return &IsNull{Pos: t.Pos, X: left, Not: not}
		case "TRUE", "FALSE":
			return &IsBoolean{Pos: t.Pos, X: left, Value: word == "TRUE", Not: not}
		}
		p.expect("FROM")
		t.text = "IS " + when(not, "NOT ") + "DISTINCT FROM"
	case "NOT":
		return p.predicate(t.Pos, left, p.oneOf("IN", "BETWEEN", "LIKE", "ILIKE"), true)
	case "IN", "BETWEEN", "LIKE", "ILIKE":
		return p.predicate(t.Pos, left, t.text, false)
	case "!=":
		t.text = "<>"
	}
	return &Binary{Pos: t.Pos, Op: t.text, Left: left, Right: p.exprFrom(level + 1)}
}

func (p *parser) predicate(at Pos, x Expr, word string, not bool) Expr {
	switch word {
	case "IN":
		return &In{Pos: at, X: x, Not: not, List: parenthesized(p, p.expr)}
	case "BETWEEN":
		low := p.exprFrom(concatLevel)
		p.expect("AND")
		return &Between{Pos: at, X: x, Not: not, Low: low, High: p.exprFrom(concatLevel)}
	}
	e := &Like{Pos: at, X: x, Not: not, IgnoreCase: word == "ILIKE", Pattern: p.exprFrom(concatLevel)}
	if p.accept("ESCAPE") {
		e.Escape = p.stringValue("the escape character")
		if utf8.RuneCountInString(e.Escape) != 1 {
			failAt(p.previous, "ESCAPE takes exactly one character")
		}
	}
	return e
}

func (p *parser) prefix() Expr {
	if literal := p.literal(); literal != nil {
		return literal
	}
	t := p.token
	switch {
	case p.accept("NOT"):
		return &Unary{Pos: t.Pos, Op: t.text, X: p.exprFrom(notLevel)}
	case p.accept("-") || p.accept("+"):
		return &Unary{Pos: t.Pos, Op: t.text, X: p.exprFrom(signLevel)}
	case p.accept("("):
		e := p.expr()
		p.expect(")")
		return e
	case p.accept("CASE"):
		return p.caseExpr(t.Pos)
	case p.acceptPhrase("CAST", "("):
		e := &Cast{Pos: t.Pos, X: p.expr()}
		p.expect("AS")
		e.Type = p.dataType()
		p.expect(")")
		return e
	case t.is("SELECT"), t.is("EXISTS") && p.peek().is("("):
		failAt(t, subqueryAdvice)
	case t.is("FROM") && p.previous.is(","), !t.isName() && t.kind != wordToken:
		p.unexpected("an expression")
	}
	if e := p.constructor(); e != nil {
		return e
	}
	return p.named()
}

// literal consumes a literal, or returns nil.
func (p *parser) literal() *Literal {
	t := p.token
	e := Literal{Pos: t.Pos, Text: t.text}
	switch {
	case t.kind == stringToken:
		e.Kind = types.String
	case t.is("TRUE") || t.is("FALSE"):
		e.Kind = types.Boolean
	case t.is("NULL"):
	case t.kind == numberToken:
		e.Kind = numberKind(t.Pos, e.Text)
	case t.is("-") && p.peek().kind == numberToken:
		p.advance()
		e.Text += p.token.text
		e.Kind = numberKind(t.Pos, e.Text)
	default:
		return nil
	}
	p.advance()
	return &e
}

func numberKind(at Pos, text string) types.Kind {
	switch {
	case len(text) > types.MaxPrecision:
		failAt(at, "the number is longer than %d characters", types.MaxPrecision)
	case strings.ContainsAny(text, "eE"):
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			failAt(at, "the number %s is too large for a DOUBLE", text)
		}
		return types.Double
	case strings.Contains(text, "."):
		return types.Decimal
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		failAt(at, "the number %s is too large for a BIGINT; write %[1]s.0 for a DECIMAL", text)
	}
	if n != int64(int32(n)) {
		return types.BigInt
	}
	return types.Int
}

func (p *parser) caseExpr(at Pos) Expr {
	e := &Case{Pos: at}
	if !p.is("WHEN") {
		e.Operand = p.expr()
	}
	for p.expect("WHEN"); len(e.Whens) == 0 || p.accept("WHEN"); {
		condition := p.expr()
		p.expect("THEN")
		e.Whens = append(e.Whens, When{If: condition, Then: p.expr()})
	}
	if p.accept("ELSE") {
		e.Else = p.expr()
	}
	p.expect("END")
	return e
}

// constructor consumes ARRAY[...], MAP(...) or STRUCT(...), or returns nil.
func (p *parser) constructor() Expr {
	at := p.token.Pos
	switch {
	case p.acceptPair("ARRAY", "["):
		e := &Array{Pos: at}
		p.listUntil("]", func() { e.Elements = append(e.Elements, p.expr()) })
		return e
	case p.acceptPair("MAP", "("):
		e := &Map{Pos: at}
		p.listUntil(")", func() {
			e.Keys = append(e.Keys, p.expr())
			p.expect(":=")
			e.Values = append(e.Values, p.expr())
		})
		return e
	case p.acceptPair("STRUCT", "("):
		e := &Struct{Pos: at}
		p.listUntil(")", func() {
			e.Names = append(e.Names, p.name("the name of a field"))
			p.expect(":=")
			e.Values = append(e.Values, p.expr())
		})
		return e
	}
	return nil
}

// named parses what starts with a name: a column, a call, or a literal such as DATE '2030-01-01'.
func (p *parser) named() Expr {
	t := p.token
	name := p.name("an expression")
	switch kind, isType := simpleKind(t.text); {
	case p.accept("("):
		return p.call(name)
	case p.accept("."):
		return &Column{Pos: t.Pos, Source: name.Text, Name: p.memberName("the name of a column")}
	case isType && t.kind == wordToken && p.token.kind == stringToken:
		return &Cast{Pos: t.Pos, X: p.literal(), Type: &Type{Pos: t.Pos, Kind: kind}}
	case t.is("INTERVAL") && p.token.kind == stringToken:
		return p.interval(p.literal())
	case t.is("INTERVAL") && p.token.kind == numberToken:
		failAt(p.token, "the length of an INTERVAL is in single quotes; write it like INTERVAL '1 hour'")
	}
	return &Column{Pos: t.Pos, Name: name.Text, DoubleQuoted: t.raw[0] == '"'}
}

func (p *parser) call(name Name) Expr {
	e := &Call{Pos: name.Pos, Name: strings.ToUpper(name.Text)}
	if e.Name == "EXTRACT" && p.peek().is("FROM") {
		e.Args = p.extractArguments()
		return e
	}
	e.Star = p.acceptPhrase("*", ")")
	if !e.Star {
		e.Distinct = p.accept("DISTINCT")
		if e.Distinct && p.is(")") {
			p.unexpected("an expression")
		}
		p.listUntil(")", func() { e.Args = append(e.Args, p.argument()) })
	}
	if p.acceptPair("OVER", "(") {
		e.Over = &Over{}
		if p.acceptPhrase("PARTITION", "BY") {
			e.Over.PartitionBy = list(p, p.expr)
		}
		if p.acceptPhrase("ORDER", "BY") {
			e.Over.OrderBy = list(p, p.order)
		}
		p.expect(")")
		return e
	}
	return p.filtered(e)
}

func (p *parser) argument() Expr {
	if !p.atLambda() {
		return p.expr()
	}
	e := &Lambda{Pos: p.token.Pos}
	param := func() string { return p.name("a parameter").Text }
	if p.is("(") {
		e.Params = parenthesized(p, param)
	} else {
		e.Params = []string{param()}
	}
	p.expect("=>")
	e.Body = p.expr()
	return e
}

// atLambda looks ahead for `x =>` or `(x, y) =>`.
func (p *parser) atLambda() bool {
	ahead := p.lexer
	if !p.is("(") {
		return p.token.isName() && ahead.next().is("=>")
	}
	for ahead.next().isName() {
		if t := ahead.next(); !t.is(",") {
			return t.is(")") && ahead.next().is("=>")
		}
	}
	return false
}
