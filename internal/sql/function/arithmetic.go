package function

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineArithmetic(r *registry) {
	r.category = operatorCategory
	for _, op := range []string{"+", "-", "*", "/", "%"} {
		r.define(op, "").
			bound("x INT; y INT -> INT", bindIntegerArithmetic).
			bound("x BIGINT; y BIGINT -> BIGINT", bindIntegerArithmetic).
			bound("x DECIMAL; y DECIMAL -> DECIMAL", bindDecimalArithmetic).
			bound("x DOUBLE; y DOUBLE -> DOUBLE", bindDoubleArithmetic)
	}
	for _, t := range numberTypes {
		r.functions["-"].bound("x "+t+" -> "+t, bindNegation)
		r.functions["+"].bound("x "+t+" -> "+t, func(b *binding) (rowFunc, error) {
			b.result = b.params[0]
			return first, nil
		})
	}
	r.functions["+"].row("x STRING; y STRING -> STRING", concat)
	r.define("||", "").row("x STRING; y STRING -> STRING", concat).row("x BYTES; y BYTES -> BYTES", concat).takingNull()
}

var numberTypes = [...]string{"INT", "BIGINT", "DECIMAL", "DOUBLE"}

// compute applies an operator to integers. The caller has checked that a divisor is not 0.
func compute(op byte, x, y int64) int64 {
	switch op {
	case '+':
		return x + y
	case '-':
		return x - y
	case '*':
		return x * y
	case '/':
		return x / y
	default:
		return x % y
	}
}

func computeDouble(op byte, x, y float64) float64 {
	switch op {
	case '+':
		return x + y
	case '-':
		return x - y
	case '*':
		return x * y
	case '/':
		return x / y
	default:
		return math.Mod(x, y)
	}
}

func bindIntegerArithmetic(b *binding) (rowFunc, error) {
	op, result := b.name[0], b.result
	divides := op == '/' || op == '%'
	if divisor := b.args[1].Const; !divides || divisor != nil && divisor.Int != 0 {
		b.vector = func(args []*types.Vector, rows []int, out *types.Vector) {
			x, y := args[0], args[1]
			for _, row := range rows {
				if out.Null[row] = x.Null[row] || y.Null[row]; !out.Null[row] {
					out.Ints[row] = wrapTo(result, compute(op, x.Ints[row], y.Ints[row]))
				}
			}
		}
	}
	return func(_ *Context, a []types.Value) (types.Value, error) {
		if divides && a[1].Int == 0 {
			return fail(errDivisionByZero)
		}
		return integer(wrapTo(result, compute(op, a[0].Int, a[1].Int)))
	}, nil
}

func bindDoubleArithmetic(b *binding) (rowFunc, error) {
	op := b.name[0]
	b.vector = func(args []*types.Vector, rows []int, out *types.Vector) {
		x, y := args[0], args[1]
		for _, row := range rows {
			out.Null[row] = x.Null[row] || y.Null[row]
			p, q := math.Float64frombits(uint64(x.Ints[row])), math.Float64frombits(uint64(y.Ints[row]))
			out.Ints[row] = types.DoubleValue(computeDouble(op, p, q)).Int
		}
	}
	return func(_ *Context, a []types.Value) (types.Value, error) {
		return double(computeDouble(op, a[0].Double(), a[1].Double()))
	}, nil
}

func bindNegation(b *binding) (rowFunc, error) {
	t := b.params[0]
	b.result = t
	return func(c *Context, a []types.Value) (types.Value, error) { return negate(c, t, a[0]) }, nil
}

func negate(c *Context, t *types.Type, v types.Value) (types.Value, error) {
	switch t.Kind {
	case types.Double:
		return double(-v.Double())
	case types.Decimal:
		return negateDecimal(c, t, v)
	default:
		return integer(wrapTo(t, -v.Int))
	}
}
