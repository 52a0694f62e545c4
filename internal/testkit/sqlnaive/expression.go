package sqlnaive

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// row is a record of a stream, or one version of a table's row.
type row struct {
	// columns has each value under "NAME" and under "SOURCE.NAME". A missing column is NULL.
	columns object
	time    int64
	// partition is that of the source's record.
	partition int
	// noValue is set for a stream's record whose value is null.
	noValue bool
	// replaced is set for a version that was replaced or deleted.
	replaced bool
	// group holds the rows that aggregate functions see.
	group []row
	// listLimit, unless it is 0, is the most values of COLLECT_LIST.
	listLimit int
	inLambda  bool
}

// with returns the row with one more column.
func (r row) with(name string, v any) row {
	r.columns = maps.Clone(r.columns)
	r.columns[name] = v
	return r
}

// value computes a whole expression.
func (r row) value(e syntax.Expr) any { return orNull(func() any { return r.eval(e) }) }

func (r row) values(list []syntax.Expr) []any { return each(list, r.value) }

func each[T, U any](list []T, f func(T) U) []U {
	results := make([]U, len(list))
	for i, element := range list {
		results[i] = f(element)
	}
	return results
}

func keep[T any](list []T, f func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return !f(element) })
}

func isTrue(v any) bool { return v == any(true) }

// eval computes a part of an expression. It panics with a failure.
func (r row) eval(e syntax.Expr) any {
	switch e := e.(type) {
	case nil:
		return nil
	case *syntax.Literal:
		return literal(e)
	case *syntax.Column:
		return r.columns[strings.TrimPrefix(e.Source+"."+e.Name, ".")]
	case *syntax.Unary:
		return r.unary(e.Op, r.eval(e.X))
	case *syntax.Binary:
		return r.binary(e.Op, r.eval(e.Left), r.eval(e.Right))
	case *syntax.Logical:
		return r.logical(e)
	case *syntax.IsNull:
		return (r.eval(e.X) == nil) != e.Not
	case *syntax.Between:
		x := r.eval(e.X)
		return (holds(">=", x, r.eval(e.Low)) && holds("<=", x, r.eval(e.High))) != e.Not
	case *syntax.In:
		x := r.eval(e.X)
		return slices.ContainsFunc(e.List, func(item syntax.Expr) bool { return holds("=", x, r.eval(item)) }) != e.Not
	case *syntax.Like:
		return like(r.eval(e.X), r.eval(e.Pattern)) != e.Not
	case *syntax.Case:
		return r.choose(e)
	case *syntax.Cast:
		return cast(r.eval(e.X), e.Type)
	case *syntax.Call:
		return r.call(e)
	case *syntax.Subscript:
		return element(r.eval(e.X), r.eval(e.Index))
	case *syntax.Field:
		return element(r.eval(e.X), e.Name)
	case *syntax.Array:
		return r.values(e.Elements)
	case *syntax.Map:
		return objectOf(each(e.Keys, func(key syntax.Expr) string { return r.value(key).(string) }), r.values(e.Values))
	case *syntax.Struct:
		return objectOf(each(e.Names, func(name syntax.Name) string { return name.Text }), r.values(e.Values))
	}
	panic("the interpreter does not know " + syntax.Format(e))
}

func objectOf(names []string, values []any) object {
	o := object{}
	for i, name := range names {
		o[name] = values[i]
	}
	return o
}

func literal(l *syntax.Literal) any {
	switch l.Kind {
	case types.Null:
		return nil
	case types.Boolean:
		return l.Text == "TRUE"
	case types.String:
		return l.Text
	case types.Decimal:
		return decimal{Rat: parseExact(l.Text)}
	default:
		return cast(decimal{Rat: parseExact(l.Text)}, &syntax.Type{Kind: l.Kind})
	}
}

func (r row) unary(op string, x any) any {
	switch {
	case op != "NOT":
		return r.binary("*", x, int32(-1))
	case x == nil:
		return nil
	}
	return !isTrue(x)
}

func (r row) binary(op string, x, y any) any {
	switch op {
	case "+", "-", "*", "/", "%":
		if x == nil || y == nil {
			failIf(r.inLambda)
			return nil
		}
		return arithmetic(op, x, y)
	case "||":
		return concat([]any{x, y})
	case "IS DISTINCT FROM":
		return text(x) != text(y)
	case "IS NOT DISTINCT FROM":
		return text(x) == text(y)
	}
	return holds(op, x, y)
}

func (r row) logical(e *syntax.Logical) any {
	decisive := e.Op == "OR"
	var result any = !decisive
	for _, operand := range e.Operands {
		switch r.eval(operand) {
		case decisive:
			return decisive
		case nil:
			result = nil
		}
	}
	return result
}

func (r row) choose(e *syntax.Case) any {
	operand := r.eval(e.Operand)
	for _, when := range e.Whens {
		if v := r.eval(when.If); e.Operand == nil && isTrue(v) || holds("=", operand, v) {
			return r.eval(when.Then)
		}
	}
	return r.eval(e.Else)
}

func like(x, pattern any) bool {
	if x == nil || pattern == nil {
		return false
	}
	translated := strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(pattern.(string)))
	return regexp.MustCompile("(?s)^" + translated + "$").MatchString(x.(string))
}

// element looks into an ARRAY, a MAP or a STRUCT.
func element(x, index any) any {
	if x == nil || index == nil {
		return nil
	}
	if o, ok := x.(object); ok {
		return o[index.(string)]
	}
	list, i := x.([]any), int(index.(int32))
	if i < 0 {
		i += len(list) + 1
	}
	if i < 1 || i > len(list) {
		return nil
	}
	return list[i-1]
}
