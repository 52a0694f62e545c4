package dynamodb

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// placeholders are what #name and :value stand for in the expressions of a request.
type placeholders struct {
	ExpressionAttributeNames  map[string]string
	ExpressionAttributeValues row
}

// parser compiles one expression. It keeps the first error and discards the remaining input, so
// the grammar rules need no error checks: the functions that they return after an error are
// never called.
type parser struct {
	*placeholders
	// all has the tokens of the expression, and tokens those that are still to be read.
	all, tokens []string
	err         error
	// equalities maps each attribute that is compared with "=" to the value it is compared
	// with. A row must satisfy all these equalities unless p.branches is set, which means that
	// the expression contains OR or NOT.
	equalities row
	branches   bool
}

var (
	tokenPattern = regexp.MustCompile(`[#:]?\w+|<=|>=|<>|\S`)
	plainName    = regexp.MustCompile(`^[a-zA-Z]\w*$`)
)

// parse parses the whole text with the given grammar rule.
func parse[T any](ph *placeholders, text string, rule func(*parser) T) (result T, err error) {
	if len(text) > maxExpression {
		return result, errValidation.Say("An expression has at most %d bytes.", maxExpression)
	}
	if err := ph.ExpressionAttributeValues.normalize(0); err != nil {
		return result, err
	}
	p := &parser{placeholders: ph, all: tokenPattern.FindAllString(text, -1), equalities: row{}}
	p.tokens = p.all
	result = rule(p)
	if len(p.tokens) > 0 {
		p.unexpected()
	}
	return result, p.err
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = errValidation.Say("Invalid expression: %s", fmt.Sprintf(format, args...))
	}
	p.tokens = nil
}

func (p *parser) unexpected() {
	if len(p.tokens) == 0 {
		p.fail("it ends too early.")
		return
	}
	// The log gets a word only if it is one of DynamoDB's, since any other may be an attribute's name.
	feature, at := "the syntax of an expression", len(p.all)-len(p.tokens)
	for _, word := range p.all[max(at-1, 0) : at+1] { // a function's name was read as an attribute's
		if slices.Contains(unsupportedWords, strings.ToLower(word)) {
			feature = word + " in an expression"
		}
	}
	p.err = unsupported(feature, "Invalid expression: %q is wrong or not supported here. %s", p.tokens[0], subset)
	p.tokens = nil
}

// unsupportedWords are the functions and clauses of DynamoDB that the parser lacks.
var unsupportedWords = []string{"size", "attribute_type", "list_append", "delete"}

// peek returns the next token, "" at the end.
func (p *parser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

// take consumes the next token if it equals the given token, ignoring case.
func (p *parser) take(token string) bool {
	if len(p.tokens) == 0 || !strings.EqualFold(p.tokens[0], token) {
		return false
	}
	p.tokens = p.tokens[1:]
	return true
}

// takeFunction takes the next token if it is this name and "(" follows. Otherwise the name
// is that of an attribute.
func (p *parser) takeFunction(name string) bool {
	return len(p.tokens) > 1 && p.tokens[1] == "(" && p.take(name)
}

func (p *parser) expect(token string) {
	if !p.take(token) {
		p.unexpected()
	}
}

// attribute reads the name of an attribute, or of a member of a map.
func (p *parser) attribute() string {
	token := p.peek()
	name, defined := p.ExpressionAttributeNames[token]
	switch {
	case plainName.MatchString(token):
		name = token
	case !strings.HasPrefix(token, "#"):
		p.unexpected()
	case !defined:
		p.fail("the attribute name %s is not defined.", token)
	}
	p.take(token)
	return name
}

// operand evaluates to a constant from the request or to the value at a path in the row. It
// returns nil if the row has no such value.
type operand func(row) *value

func (p *parser) operand() operand {
	if token := p.peek(); strings.HasPrefix(token, ":") {
		v := p.ExpressionAttributeValues[token]
		p.take(token)
		if v == nil {
			p.fail("the attribute value %s is not defined.", token)
		}
		return func(row) *value { return v }
	}
	return p.path().in
}

// arguments reads "(" path "," operand ")".
func (p *parser) arguments() (first, second operand) {
	p.expect("(")
	first = p.path().in
	p.expect(",")
	second = p.operand()
	p.expect(")")
	return first, second
}
