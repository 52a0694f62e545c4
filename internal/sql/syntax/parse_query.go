package syntax

import (
	"math"
	"slices"
	"time"
)

func (p *parser) query() *Query {
	outer := len(p.namedInScope)
	if p.accept("WITH") {
		p.namedQueries()
	}
	q := p.selectClauses()
	for p.accept("UNION") {
		if !p.accept("ALL") {
			failAt(p.previous, unionAdvice)
		}
		q.Union = append(q.Union, p.selectClauses())
	}
	if p.acceptPhrase("ORDER", "BY") {
		q.OrderBy = list(p, p.order)
	}
	if p.accept("EMIT") {
		q.Emit = EmitChanges
		if p.oneOf("CHANGES", "FINAL") == "FINAL" {
			q.Emit = EmitFinal
		}
	}
	q.Limit = p.limit()
	p.namedInScope = p.namedInScope[:outer]
	return q
}

func (p *parser) limit() *int64 {
	if !p.accept("LIMIT") {
		return nil
	}
	return new(p.integer("the limit", 0, math.MaxInt64))
}

// selectClauses parses the clauses that each SELECT of a union has for itself.
func (p *parser) selectClauses() *Query {
	q := &Query{Pos: p.token.Pos}
	p.expect("SELECT")
	q.Distinct = p.accept("DISTINCT")
	if q.Distinct && p.token.is("ON") {
		failAt(p.token, distinctOnAdvice)
	}
	q.Items = list(p, p.item)
	p.expect("FROM")
	q.From = p.source()
	if p.is(",") {
		failAt(p.token, "FROM takes one source; add others with JOIN ... ON")
	}
	for join, ok := p.join(); ok; join, ok = p.join() {
		q.Joins = append(q.Joins, join)
	}
	if p.is("WINDOW") {
		q.Window = p.window()
	}
	q.Where = p.condition("WHERE")
	if p.acceptPhrase("GROUP", "BY") {
		q.GroupBy = p.keys()
	}
	if p.acceptPhrase("PARTITION", "BY") {
		q.PartitionBy = p.keys()
	}
	q.Having = p.condition("HAVING")
	q.Qualify = p.condition("QUALIFY")
	return q
}

func (p *parser) condition(keyword string) Expr {
	if !p.accept(keyword) {
		return nil
	}
	return p.expr()
}

func (p *parser) item() Item {
	item := Item{Pos: p.token.Pos}
	ahead := p.lexer
	switch {
	case p.accept("*"):
		item.Star = true
	case p.token.isName() && ahead.next().is(".") && ahead.next().is("*"):
		item.Star, item.Source = true, p.advance().text
		p.expect(".", "*")
	default:
		item.Expr = p.expr()
		item.Star = p.acceptPair("->", "*")
		if !item.Star {
			item.Alias = p.alias()
		}
	}
	return item
}

func (p *parser) alias() Name {
	if p.accept("AS") || p.token.isName() && !p.atClause() {
		return p.name("an alias")
	}
	return Name{}
}

// atClause reports whether a word that is not reserved starts a clause here, or is an alias.
func (p *parser) atClause() bool {
	if p.token.kind != wordToken || !listed("EMIT PARTITION ORDER UNION QUALIFY USING", p.token.text) {
		return false
	}
	next := p.peek()
	switch p.token.text {
	case "EMIT":
		return !next.is(",") && !next.is("FROM")
	case "USING":
		return next.is("(")
	case "UNION":
		return next.is("ALL") || next.is("SELECT") || next.is("DISTINCT")
	case "QUALIFY":
		return next.isName() && !next.is("EMIT") || next.kind == numberToken || next.is("(") || next.is("NOT")
	}
	return next.is("BY")
}

func (p *parser) source() Source {
	s := Source{Pos: p.token.Pos}
	p.countSources(s, 1)
	switch {
	case p.accept("("):
		s.Query = p.query()
		p.expect(")")
	case p.token.kind == stringToken:
		s.Name, s.Topic = p.advance().text, true
	default:
		s.Name = p.name("a stream, a table or a quoted topic").Text
	}
	s.Alias = p.alias()
	p.expandNamed(&s)
	return s
}

func (p *parser) join() (j Join, ok bool) {
	j.Pos = p.token.Pos
	before := p.previous
	switch {
	case p.accept("LEFT"):
		j.Kind = LeftJoin
	case p.accept("RIGHT"):
		j.Kind = RightJoin
	case p.accept("FULL"):
		j.Kind = FullJoin
	case p.is("OUTER"):
		failAt(j, "OUTER needs a side; write LEFT, RIGHT or FULL OUTER JOIN")
	case !p.accept("INNER") && !p.is("JOIN"):
		return j, false
	}
	if j.Kind != InnerJoin {
		p.accept("OUTER")
	}
	p.expect("JOIN")
	j.Source = p.source()
	if p.is("WITHIN") {
		j.Within = p.within()
	}
	switch {
	case p.accept("USING"):
		j.Using = parenthesized(p, func() Name { return p.name("the name of a column") })
	case p.accept("ON"):
		j.On = p.expr()
	case before.is("CROSS") || before.is("NATURAL"): // the word was read as an alias
		failAt(before, "expected ON or USING after the joined source"+joinAdvice)
	default:
		p.unexpected("ON or USING")
	}
	return j, true
}

func (p *parser) within() *Within {
	w := &Within{Pos: p.advance().Pos}
	if p.accept("(") {
		w.Before = p.duration()
		p.expect(",")
		w.After = p.duration()
		p.expect(")")
	} else {
		w.Before = p.duration()
		w.After = w.Before
	}
	w.Grace = p.optionalDuration("GRACE", "PERIOD")
	return w
}

func (p *parser) optionalDuration(phrase ...string) *time.Duration {
	if !p.acceptPhrase(phrase...) {
		return nil
	}
	return new(p.duration())
}

// windowWords names the kinds of window, from Tumbling on.
var windowWords = [...]string{"TUMBLING", "HOPPING", "SESSION"}

func (p *parser) window() *Window {
	w := &Window{Pos: p.advance().Pos}
	if p.token.isName() && p.peek().kind == wordToken {
		p.advance() // a window may have a name, to which nothing can refer
	}
	w.Kind = Tumbling + WindowKind(slices.Index(windowWords[:], p.oneOf(windowWords[:]...)))
	p.expect("(")
	if w.Kind != Session {
		p.expect("SIZE")
	}
	w.Size = p.duration()
	if w.Kind == Hopping {
		if !p.accept(",") {
			p.unexpected(`", ADVANCE BY" and a duration`)
		}
		p.expect("ADVANCE", "BY")
		w.Advance = p.duration()
	}
	for p.accept(",") {
		switch {
		case w.Retention == nil && p.accept("RETENTION"):
			w.Retention = new(p.duration())
		case w.Grace == nil && p.acceptPhrase("GRACE", "PERIOD"):
			w.Grace = new(p.duration())
		default:
			p.unexpected("RETENTION or GRACE PERIOD, each at most once,")
		}
	}
	p.expect(")")
	return w
}

// keys parses the list of GROUP BY or PARTITION BY, which may be in parentheses.
func (p *parser) keys() []Expr {
	if start := *p; p.accept("(") {
		if p.token.is(")") { // the grammar allows an empty list, but it has no meaning
			panic(&Error{Pos: p.token.Position(), Message: "the list of keys is empty; name at least one, or remove the clause"})
		}
		if all := list(p, p.expr); len(all) > 1 {
			p.expect(")")
			return all
		}
		*p = start // the parenthesis belongs to the first key
	}
	all := list(p, func() Expr { return p.exprFrom(concatLevel) })
	if t := p.token; t.is(t.text) && operatorLevel(t.text) > 0 {
		failAt(t, "%s cannot follow a key; separate keys with commas, and put a condition in parentheses", t.describe())
	}
	return all
}

func (p *parser) order() Order {
	o := Order{Expr: p.expr()}
	o.Descending = !p.accept("ASC") && p.accept("DESC")
	if p.accept("NULLS") {
		o.NullsFirst = p.oneOf("FIRST", "LAST") == "FIRST"
		o.NullsLast = !o.NullsFirst
	}
	return o
}
