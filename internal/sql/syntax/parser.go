package syntax

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Parse parses one statement, whose semicolon is optional. The error is an *Error.
func Parse(text string) (Statement, error) {
	return parse(text, Pos{Line: 1, Column: 1}, (*parser).terminatedStatement)
}

// ParseExpr parses an expression. The error is an *Error.
func ParseExpr(text string) (Expr, error) {
	return parse(text, Pos{Line: 1, Column: 1}, (*parser).expr)
}

// ParseType parses a type. The error is an *Error.
func ParseType(text string) (*Type, error) {
	return parse(text, Pos{Line: 1, Column: 1}, (*parser).dataType)
}

// ParseDuration parses a duration such as "30 SECONDS". The error is an *Error.
func ParseDuration(text string) (time.Duration, error) {
	return parse(text, Pos{Line: 1, Column: 1}, (*parser).duration)
}

// parser holds one token of look-ahead. Its methods report a mistake by calling failAt.
type parser struct {
	lexer    lexer
	token    token
	previous token
	// expected lists the keywords that were tried at this token, for the error message.
	expected []string
	depth    int
	sources  int
	tokens   int
	// namedInScope are the queries of the enclosing WITH clauses, and repeatedBytes is the text that their uses stand for.
	namedInScope  []namedQuery
	repeatedBytes int
}

func tooLong(at Pos) error {
	return Errorf(at, "the statement is longer than %d bytes; split it into several", MaxStatementBytes)
}

// parse applies a rule of the grammar, which must consume the whole text.
func parse[T any](text string, start Pos, rule func(*parser) T) (T, error) {
	return parseWith(lexer{text: text, pos: start}, rule)
}

func parseWith[T any](l lexer, rule func(*parser) T) (result T, err error) {
	text, start := l.text, l.pos
	if len(text) > MaxStatementBytes {
		return result, tooLong(start)
	}
	if !utf8.ValidString(text) {
		return result, &Error{Pos: start, Message: "the statement is not valid UTF-8; save the script in that encoding", Syntax: true}
	}
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *Error:
			err = r
		default:
			panic(r)
		}
	}()
	p := &parser{lexer: l}
	p.advance()
	parsed := rule(p)
	if p.token.kind != endToken {
		p.unexpected("the end of the statement")
	}
	return parsed, nil
}

// advance consumes the current token and returns it.
func (p *parser) advance() token {
	p.tokens++
	if p.tokens > maxTokens+1 { // the end of the text is a token too
		failAt(p.token, "the statement has more than %d words, literals and symbols; split it into several", maxTokens)
	}
	p.previous, p.token, p.expected = p.token, p.lexer.next(), p.expected[:0]
	return p.previous
}

// peek returns the token after the current one.
func (p *parser) peek() token {
	ahead := p.lexer
	return ahead.next()
}

func (p *parser) is(text string) bool {
	if text[0] >= 'A' && text[0] <= 'Z' {
		p.expected = append(p.expected, text)
	}
	return p.token.is(text)
}

func (p *parser) accept(text string) bool {
	found := p.is(text)
	if found {
		p.advance()
	}
	return found
}

// acceptPair consumes two keywords if both are there. Otherwise the first may be a name.
func (p *parser) acceptPair(first, second string) bool {
	found := p.is(first) && p.peek().is(second)
	if found {
		p.expect(first, second)
	}
	return found
}

// acceptPhrase consumes keywords if the first is there, and then requires the others.
func (p *parser) acceptPhrase(words ...string) bool {
	found := p.is(words[0])
	if found {
		p.expect(words...)
	}
	return found
}

func (p *parser) expect(texts ...string) {
	for _, text := range texts {
		if !p.accept(text) {
			if !isWordRune(rune(text[0])) {
				text = `"` + text + `"`
			}
			p.unexpected(text)
		}
	}
}

// oneOf consumes one of the keywords and returns it.
func (p *parser) oneOf(words ...string) string {
	for _, word := range words {
		if p.accept(word) {
			return word
		}
	}
	last := len(words) - 1
	p.unexpected(strings.Join(words[:last], ", ") + " or " + words[last])
	return ""
}

// unexpected fails at the current token.
func (p *parser) unexpected(wanted string) {
	failAt(p.token, "expected %s but found %s%s", wanted, p.token.describe(), p.hint())
}

// hint guesses what the author of an unexpected token meant.
func (p *parser) hint() string {
	t, before := p.token, p.previous
	if advice := missingClauseHint(t, before); advice != "" && p.sources > 0 {
		return advice
	}
	if t.kind == wordToken && !reserved(t.text) {
		if best := closest(t.text, p.expected); best != "" && best != t.text {
			return "; did you mean " + best + "?"
		}
	}
	if before.kind == wordToken && !listed(otherWords, before.text) && !reserved(before.text) {
		// A misspelled keyword is read as an alias, so the mistake shows one token later.
		if best := closest(before.text, strings.Fields("FROM WHERE GROUP HAVING WINDOW JOIN EMIT LIMIT ORDER PARTITION WITHIN")); best != "" {
			return "; did you mean " + best + " in place of " + before.raw + "?"
		}
	}
	switch {
	case t.kind == wordToken && listed(statementWords, t.text) && before.kind != endToken && !before.is("("):
		return "; is a semicolon missing before it?"
	case t.kind == wordToken && listed("WINDOW WHERE GROUP PARTITION HAVING ORDER EMIT", t.text) &&
		p.sources > 0 && before.kind != symbolToken:
		return "; the order of clauses is FROM, JOIN, WINDOW, WHERE, GROUP BY, PARTITION BY, HAVING, QUALIFY, ORDER BY, EMIT, LIMIT"
	case before.is(",") && (t.is(")") || t.is("]") || t.is("FROM")):
		return "; remove the comma before it"
	case t.is("-") && before.kind == wordToken && before.offset+len(before.raw) == t.offset:
		return "; put a name that contains a hyphen in back quotes"
	case t.is("."):
		return "; a field of a STRUCT is written column->field, and a name that contains a dot needs back quotes"
	case t.kind == quotedToken && t.raw[0] == '"':
		return "; double quotes enclose a name, and a string is written in single quotes"
	}
	return ""
}

// name consumes an identifier. what describes it in an error.
func (p *parser) name(what string) Name {
	if t := p.token; t.kind == wordToken && reserved(t.text) {
		failAt(t, "expected %s but found the reserved word %s; to use it as a name, write `%[2]s`", what, t.text)
	} else if !t.isName() {
		p.unexpected(what)
	}
	t := p.advance()
	return Name{Pos: t.Pos, Text: t.text}
}

// memberName consumes the name after "." or "->", where no word is reserved.
func (p *parser) memberName(what string) string {
	if p.token.kind == wordToken {
		return p.advance().text
	}
	return p.name(what).Text
}

// exactName consumes the name of something outside SQL, such as a topic, and keeps its case.
// Without quotes it may contain dots, hyphens and colons.
func (p *parser) exactName(what string) string {
	if p.token.kind == stringToken || p.token.kind == quotedToken {
		return p.advance().text
	}
	if p.token.kind != wordToken {
		p.unexpected(what)
	}
	p.lexer.offset, p.lexer.pos = p.token.offset, p.token.Pos
	name := p.lexer.take(runLength(p.lexer.text[p.lexer.offset:], func(r rune) bool {
		return isWordRune(r) || r == '.' || r == '-' || r == ':'
	}))
	p.advance()
	return name
}

func (p *parser) stringValue(what string) string {
	if p.token.kind != stringToken {
		p.unexpected(what + " in single quotes")
	}
	return p.advance().text
}

// integer consumes a whole number between low and high.
func (p *parser) integer(what string, low, high int64) int64 {
	if p.token.kind != numberToken {
		p.unexpected(what)
	}
	n, err := strconv.ParseInt(p.token.text, 10, 64)
	if err != nil || n < low || n > high {
		failAt(p.token, "%s must be a whole number from %d to %d", what, low, high)
	}
	p.advance()
	return n
}

// timeUnits lists the units of durations, the longest first.
var timeUnits = [...]struct {
	name   string
	length time.Duration
}{{"DAY", 24 * time.Hour}, {"HOUR", time.Hour}, {"MINUTE", time.Minute}, {"SECOND", time.Second}, {"MILLISECOND", time.Millisecond}}

func (p *parser) duration() time.Duration {
	at := p.token.Pos
	if p.token.kind != numberToken {
		p.unexpected("a duration such as 30 SECONDS")
	}
	n := time.Duration(p.integer("a duration", 0, math.MaxInt64))
	for _, unit := range timeUnits {
		if p.accept(unit.name+"S") || p.accept(unit.name) {
			if n > math.MaxInt64/unit.length {
				failAt(at, "the duration is too long: the limit is %d DAYS", math.MaxInt64/timeUnits[0].length)
			}
			return n * unit.length //nolint:durationcheck // n is a count
		}
	}
	p.unexpected("MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS")
	return 0
}

// list parses one or more items with commas between them.
func list[T any](p *parser, item func() T) []T {
	items := []T{item()}
	for p.accept(",") {
		items = append(items, item())
	}
	return items
}

// listUntil parses a list that may be empty, and the symbol that closes it.
func (p *parser) listUntil(closing string, item func()) {
	for first := true; !p.accept(closing); first = false {
		if !first && !p.accept(",") {
			p.unexpected(`"," or "` + closing + `"`)
		}
		item()
	}
}

// parenthesized parses one or more items in parentheses.
func parenthesized[T any](p *parser, item func() T) []T {
	p.expect("(")
	items := list(p, item)
	if !p.accept(")") {
		p.unexpected(`"," or ")"`)
	}
	return items
}
