package syntax

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file parses the expressions that come from PostgreSQL. None of their words is reserved, so each is
// recognized only where reading the word as a name would be a syntax error.

// atOperator reports whether the current token continues an expression with an operator of at least the given level.
func (p *parser) atOperator(level precedence) bool {
	switch t := p.token; {
	case !t.is(t.text) || operatorLevel(t.text) < level:
		return false
	case t.is("->"):
		return !p.peek().is("*")
	case t.is("ILIKE"): // it may be the alias of a selected expression
		return !p.peek().is(",") && !p.peek().is("FROM")
	}
	return true
}

// postfixCast parses the type after `x::`.
func (p *parser) postfixCast(at Pos, x Expr) Expr {
	if text, _ := x.(*Literal); text != nil && text.Kind == types.String && p.accept("INTERVAL") {
		return p.interval(text)
	}
	if p.token.is("VARCHAR") && p.peek().is("(") {
		failAt(p.token, "a cast does not shorten a text here; write SUBSTRING(value::text, 1, length)")
	}
	return &Cast{Pos: at, X: x, Type: p.dataType()}
}

// jsonText parses the steps of a JSONText, whose first arrow has been consumed.
func (p *parser) jsonText(x Expr) Expr {
	e := &JSONText{Pos: p.previous.Pos, X: x}
	for {
		arrow := p.previous
		step := p.literal()
		if step == nil || step.Kind != types.String && (step.Kind != types.Int || step.Text[0] == '-') {
			failAt(arrow, "%s takes a name in single quotes, or a position from 0; for a computed path, write EXTRACTJSONFIELD(text, path)", arrow.text)
		}
		e.Path = append(e.Path, step)
		if arrow.is("->>") {
			break
		}
		if !p.accept("->") && !p.accept("->>") {
			failAt(arrow, "there are no JSON values, so the last step must be ->>, which gives text; a field of a STRUCT is written without single quotes")
		}
	}
	if p.token.is("::") {
		failAt(p.token, ":: would apply to the last step; write (value->>'name')::type")
	}
	return e
}

// extractArguments parses `field FROM time)`, and returns the arguments of EXTRACT('field', time).
func (p *parser) extractArguments() []Expr {
	if !p.token.isName() && p.token.kind != stringToken {
		p.unexpected("a field such as YEAR")
	}
	field := p.advance()
	p.expect("FROM")
	args := []Expr{&Literal{Pos: field.Pos, Kind: types.String, Text: field.text}, p.expr()}
	p.expect(")")
	return args
}

// filtered parses the FILTER clause of a call, if it has one.
func (p *parser) filtered(call *Call) Expr {
	if !p.acceptPair("FILTER", "(") {
		return call
	}
	p.expect("WHERE")
	e := &Filtered{Pos: call.Pos, Call: call, Where: p.expr()}
	p.expect(")")
	return e
}

// intervalUnits lists the spellings of each unit of an interval, and its length.
var intervalUnits = [...]struct {
	words  string
	months int64
	length time.Duration
}{
	{words: "year years yr yrs y", months: 12},
	{words: "month months mon mons", months: 1},
	{words: "week weeks w", length: 7 * 24 * time.Hour},
	{words: "day days d", length: 24 * time.Hour},
	{words: "hour hours hr hrs h", length: time.Hour},
	{words: "minute minutes min mins m", length: time.Minute},
	{words: "second seconds sec secs s", length: time.Second},
	{words: "millisecond milliseconds ms", length: time.Millisecond},
}

var intervalTerm = regexp.MustCompile(`^\s*([+-]?\d{1,9})\s*([a-z]+)(?:\s+|$)`)

// interval reads the text of an interval, and the unit that may follow it as in INTERVAL '1' DAY.
func (p *parser) interval(text *Literal) Expr {
	e := &Interval{Pos: text.Pos, Text: text.Text}
	if p.token.kind == wordToken && listed("YEAR MONTH DAY HOUR MINUTE SECOND", p.token.text) {
		e.Text += " " + p.advance().text
	}
	for rest := strings.ToLower(e.Text); ; {
		term := intervalTerm.FindStringSubmatch(rest)
		if term == nil || !e.add(term[1], term[2]) {
			failAt(e, "an INTERVAL has whole numbers with units from years to milliseconds; write it like INTERVAL '1 day 12 hours'")
		}
		const maxMilliseconds = maxIntervalYears * 366 * 24 * int64(time.Hour/time.Millisecond)
		if max(e.Months, -e.Months) > 12*maxIntervalYears || max(e.Milliseconds, -e.Milliseconds) > maxMilliseconds {
			failAt(e, "the INTERVAL is longer than %d years", maxIntervalYears)
		}
		rest = rest[len(term[0]):]
		if rest == "" {
			return e
		}
	}
}

// add adds one term to the interval, and reports whether its unit exists.
func (e *Interval) add(number, unit string) bool {
	n, _ := strconv.ParseInt(number, 10, 64) // intervalTerm has checked it
	for _, u := range intervalUnits {
		if listed(u.words, unit) {
			e.Months += n * u.months
			e.Milliseconds += n * u.length.Milliseconds()
			return true
		}
	}
	return false
}

// typeSuffix consumes the further words of DOUBLE PRECISION and TIMESTAMP WITH[OUT] TIME ZONE.
func (p *parser) typeSuffix(kind types.Kind) {
	if kind == types.Double {
		p.accept("PRECISION")
	}
	if kind == types.Timestamp && (p.acceptPair("WITH", "TIME") || p.acceptPair("WITHOUT", "TIME")) {
		p.expect("ZONE")
	}
}

// postgresTypes are PostgreSQL's names of the types that exist here. A type that CREATE TYPE has declared takes precedence.
var postgresTypes = map[string]*types.Type{
	"BOOL":        types.BooleanType,
	"INT4":        types.IntType,
	"INT8":        types.BigIntType,
	"FLOAT":       types.DoubleType,
	"FLOAT8":      types.DoubleType,
	"TEXT":        types.StringType,
	"BYTEA":       types.BytesType,
	"TIMESTAMPTZ": types.TimestampType,
}
