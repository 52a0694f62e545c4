package regex

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
)

// ErrInvalid is wrapped by every refusal of an expression.
var ErrInvalid = errors.New("invalid regular expression")

const (
	// maxSteps bounds the work of one match to a few milliseconds.
	maxSteps = 1 << 17
	// maxDepth bounds the nesting of look-arounds.
	maxDepth = 8
)

// Expr is an expression, compiled once. It may be used from any goroutine.
type Expr struct {
	simple *regexp.Regexp // nil if the expression needs look-around
	looks  *program
}

// Compile compiles an expression. Its errors wrap ErrInvalid.
func Compile(text string) (*Expr, error) {
	re, simple := regexp.Compile(text)
	if simple == nil {
		return &Expr{simple: re}, nil
	}
	outer, looks, err := split(text, 0)
	if err != nil {
		return nil, err
	}
	if len(looks) == 0 {
		return nil, invalid(simple)
	}
	p, err := compile(outer, looks)
	if err != nil {
		return nil, err
	}
	return &Expr{looks: p}, nil
}

// Match reports whether the expression matches anywhere in a name.
func (e *Expr) Match(name string) bool {
	if e.simple != nil {
		return e.simple.MatchString(name)
	}
	m := matcher{text: name, steps: maxSteps}
	return m.reaches(e.looks, 0, len(name), anywhere) && m.steps > 0
}

// Quote returns an expression that matches a text literally.
func Quote(text string) string { return regexp.QuoteMeta(text) }

// program is a compiled expression in which look-around i is replaced by the character mark+i.
type program struct {
	code  []syntax.Inst
	start int
	looks []look
}

// look is a look-around assertion. Its expression must match right after a position or, if
// l.behind is set, right before it. l.not negates the assertion.
type look struct {
	behind, not bool
	program     *program
}

// mark is the first of the placeholder characters that stand for look-arounds. They are in a
// private use area of Unicode, and expressions must not contain them.
const (
	mark    = '\U000F0000'
	markEnd = '\U0010FFFF'
)

func compile(outer string, looks []look) (*program, error) {
	tree, err := syntax.Parse(outer, syntax.Perl)
	if err != nil {
		return nil, invalid(err)
	}
	code, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, invalid(err)
	}
	return &program{code.Inst, code.Start, looks}, nil
}

// invalid wraps a syntax error in ErrInvalid. It omits the quoted part of the expression, which
// may contain marks.
func invalid(err error) error {
	if s, ok := errors.AsType[*syntax.Error](err); ok {
		return fmt.Errorf("%w: %s", ErrInvalid, s.Code)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}
