package function

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineComparisons(r *registry) {
	r.category = operatorCategory
	for _, op := range []string{"=", "<>", "<", "<=", ">", ">="} {
		r.define(op, "").bound("x ANY; y ANY -> BOOLEAN", bindComparison).takingNull()
	}
	r.define("IS DISTINCT FROM", "").bound("x ANY; y ANY -> BOOLEAN", func(b *binding) (rowFunc, error) {
		t, err := b.comparedType()
		return func(_ *Context, a []types.Value) (types.Value, error) { return boolean(!Equal(t, a[0], a[1])) }, err
	}).takingNull()
	r.define("LIKE", "").bound("text STRING; pattern STRING | escape STRING -> BOOLEAN", bindLike).takingNull()
}

// comparedType makes the type in which two arguments are compared that of both parameters.
func (b *binding) comparedType() (*types.Type, error) {
	x, y := b.args[0].Type, b.args[1].Type
	if x.Kind > y.Kind {
		x, y = y, x
	}
	t := CommonType(x, y)
	if x.Kind == types.String && isTemporal(y) || x.Kind == types.Date && y.Kind == types.Timestamp {
		t = y
	}
	if t == nil {
		return nil, fmt.Errorf("%s cannot be compared with %s; convert one side with CAST", b.args[0].Type, b.args[1].Type)
	}
	b.params[0], b.params[1] = t, t
	return t, nil
}

// outcomes returns an operator's result if x is less than, equal to, and greater than y.
func outcomes(op string) [3]bool {
	return [3]bool{strings.Contains(op, "<"), strings.Contains(op, "="), strings.Contains(op, ">")}
}

func bindComparison(b *binding) (rowFunc, error) {
	t, err := b.comparedType()
	holds := outcomes(b.name)
	switch {
	case err != nil:
		return nil, err
	case b.args[0].Type.Kind == types.Null || b.args[1].Type.Kind == types.Null:
		return nil, errors.New("a comparison with NULL is never true; write IS NULL or IS NOT NULL")
	case holds[0] != holds[2] && (t.Nested() || t.Kind == types.Boolean):
		return nil, fmt.Errorf("values of type %s have no order; compare them with = or <>", t)
	}
	test := func(x, y types.Value) bool { return !x.Null && !y.Null && holds[1+Compare(t, x, y)] }
	if t.Kind == types.Double { // as in IEEE 754: -0 equals 0, and NaN equals nothing
		test = func(x, y types.Value) bool {
			if math.IsNaN(x.Double()) || math.IsNaN(y.Double()) {
				return !x.Null && !y.Null && holds[0] && holds[2]
			}
			return !x.Null && !y.Null && holds[1+cmp.Compare(x.Double(), y.Double())]
		}
	}
	plain := !t.HoldsBytes() && t.Kind != types.Double
	b.vector = func(args []*types.Vector, rows []int, out *types.Vector) bool {
		x, y := args[0], args[1]
		for _, row := range rows {
			var result bool
			if plain {
				result = holds[1+cmp.Compare(x.Ints[row], y.Ints[row])] && !x.Null[row] && !y.Null[row]
			} else {
				result = test(x.At(row), y.At(row))
			}
			out.Null[row], out.Ints[row] = false, types.BoolValue(result).Int
		}
		return true
	}
	return func(_ *Context, a []types.Value) (types.Value, error) { return boolean(test(a[0], a[1])) }, nil
}

// likePattern is the texts between a pattern's % signs, or a regular expression if it has a _.
type likePattern struct {
	parts  [][]byte
	regexp *regexp.Regexp
}

func bindLike(b *binding) (rowFunc, error) {
	escape := rune(-1)
	if len(b.args) == 3 {
		if b.args[2].Const == nil || len(bytes.Runes(b.args[2].Const.Bytes)) != 1 {
			return nil, errors.New("ESCAPE takes a literal of one character")
		}
		escape = bytes.Runes(b.args[2].Const.Bytes)[0]
	}
	patterns, err := cacheFor(b, 1, func(text string) (*likePattern, error) { return compileLike(text, escape) })
	return func(c *Context, a []types.Value) (types.Value, error) {
		if a[0].Null || a[1].Null {
			return boolean(false)
		}
		p, err := patterns.get(a[1].Bytes)
		if err == nil && p.regexp != nil && len(p.parts) > 1 { // any other pattern reads each byte once
			work := search{c: c, size: len(a[1].Bytes)}
			err = work.pay(len(a[0].Bytes))
		}
		if err != nil {
			return fail(err)
		}
		return boolean(p.matches(a[0].Bytes))
	}, err
}

func compileLike(text string, escape rune) (_ *likePattern, err error) {
	p, escaped, needsRegexp := &likePattern{parts: [][]byte{nil}}, false, false
	var expression strings.Builder
	for _, r := range text {
		switch {
		case !escaped && r == escape:
			escaped = true
		case !escaped && r == '%':
			p.parts = append(p.parts, nil)
			expression.WriteString(".*")
		case !escaped && r == '_':
			needsRegexp = true
			expression.WriteByte('.')
		default:
			escaped = false
			p.parts[len(p.parts)-1] = append(p.parts[len(p.parts)-1], string(r)...)
			expression.WriteString(regexp.QuoteMeta(string(r)))
		}
	}
	if escaped {
		return nil, errors.New("the pattern ends with its escape character; write that twice to match it")
	}
	if needsRegexp {
		p.regexp, err = regexp.Compile("(?s)^" + expression.String() + "$")
	}
	return p, err
}

func (p *likePattern) matches(text []byte) bool {
	if p.regexp != nil {
		return p.regexp.Match(text)
	}
	text, ok := bytes.CutPrefix(text, p.parts[0])
	if len(p.parts) == 1 {
		return ok && len(text) == 0
	}
	for i := 1; ok && i < len(p.parts)-1; i++ {
		_, text, ok = bytes.Cut(text, p.parts[i])
	}
	return ok && bytes.HasSuffix(text, p.parts[len(p.parts)-1])
}
