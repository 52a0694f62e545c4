package function

import (
	"math"
	"math/bits"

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

// compute applies an operator to integers, and returns the lowest 64 bits of the result and whether those
// are all of it. The caller has checked that a divisor is not 0.
func compute(op byte, x, y int64) (_ int64, exact bool) {
	switch op {
	case '+':
		return x + y, (x+y < x) == (y < 0)
	case '-':
		return x - y, (x-y > x) == (y < 0)
	case '*':
		return multiply(x, y)
	case '/':
		return x / y, y != -1 || x != math.MinInt64
	default:
		return x % y, true
	}
}

func multiply(x, y int64) (_ int64, exact bool) {
	high, low := bits.Mul64(uint64(x), uint64(y))
	return int64(low), int64(high)-(x>>63)&y-(y>>63)&x == int64(low)>>63 // the signed product's high word only repeats the sign
}

// integerVector repeats the cases of compute, which is too large to be inlined. A divisor is neither 0 nor -1.
func integerVector(op byte, result *types.Type) vectorFunc {
	narrow := result.Kind == types.Int
	if op == '*' {
		return func(args []*types.Vector, rows []int, out *types.Vector) bool {
			return multiplyVectors(args[0], args[1], rows, out, narrow)
		}
	}
	return func(args []*types.Vector, rows []int, out *types.Vector) bool {
		xs, ys := args[0], args[1]
		for _, row := range rows {
			null := xs.Null[row] || ys.Null[row]
			out.Null[row] = null
			if null {
				continue
			}
			x, y, exact := xs.Ints[row], ys.Ints[row], true
			switch op {
			case '+':
				x, exact = x+y, (x+y < x) == (y < 0)
			case '-':
				x, exact = x-y, (x-y > x) == (y < 0)
			case '/':
				x /= y
			default:
				x %= y
			}
			if !exact || narrow && x != wrapInt(x) {
				return false
			}
			out.Ints[row] = x
		}
		return true
	}
}

// multiplyVectors has a loop of its own, which is faster. narrow is set if the result is an INT.
func multiplyVectors(xs, ys *types.Vector, rows []int, out *types.Vector, narrow bool) (done bool) {
	for _, row := range rows {
		null := xs.Null[row] || ys.Null[row]
		out.Null[row] = null
		if null {
			continue
		}
		n, exact := multiply(xs.Ints[row], ys.Ints[row])
		if !exact || narrow && n != wrapInt(n) {
			return false
		}
		out.Ints[row] = n
	}
	return true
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
	if divisor := b.args[1].Const; !divides || divisor != nil && divisor.Int != 0 && divisor.Int != -1 {
		b.vector = integerVector(op, result)
	}
	return func(c *Context, a []types.Value) (types.Value, error) {
		if divides && a[1].Int == 0 {
			return fail(errDivisionByZero)
		}
		n, exact := compute(op, a[0].Int, a[1].Int)
		return c.integerOf(result, n, exact)
	}, nil
}

func bindDoubleArithmetic(b *binding) (rowFunc, error) {
	op := b.name[0]
	b.vector = func(args []*types.Vector, rows []int, out *types.Vector) bool {
		x, y := args[0], args[1]
		for _, row := range rows {
			out.Null[row] = x.Null[row] || y.Null[row]
			p, q := math.Float64frombits(uint64(x.Ints[row])), math.Float64frombits(uint64(y.Ints[row]))
			out.Ints[row] = types.DoubleValue(computeDouble(op, p, q)).Int
		}
		return true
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
		return c.integerOf(t, -v.Int, v.Int != math.MinInt64)
	}
}
