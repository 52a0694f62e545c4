package function

import (
	"errors"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// PostgreSQL holds a numeric in groups of four digits, and chooses the scale of each quotient from the leading groups of its
// operands. A DECIMAL has one scale for all rows, so a quotient is rounded as in PostgreSQL, and then padded with zeros.
const (
	groupDigits = 4
	// quotientPrecision is the least number of significant digits that PostgreSQL aims at.
	quotientPrecision = 16
	// rowCountDigits bounds the number of values in a mean.
	rowCountDigits = 12
)

var errWideQuotient = errors.New("the quotient would be a DECIMAL of more than 1000 digits; CAST an operand to a narrower type")

func definePostgresNumbers(r *registry) {
	r.variant("/").
		bound("x DECIMAL; y DECIMAL -> DECIMAL", bindQuotient).removing(quotientDigits).
		row("x DOUBLE; y DOUBLE -> DOUBLE", divideDoubles).removing(infiniteQuotient).
		bound("x BIGINT; y BIGINT -> BIGINT", bindIntegerArithmetic) // has no difference, but keeps integers from the signatures above
	for _, f := range []struct {
		name    string
		decimal rounding
		double  func(float64) float64
		places  string
	}{
		{"CEIL", up, math.Ceil, ""},
		{"FLOOR", down, math.Floor, ""},
		{"ROUND", awayFromZero, math.RoundToEven, " | places INT"},
		{"TRUNC", towardsZero, math.Trunc, " | places INT"},
	} {
		r.variant(f.name).
			row("x BIGINT -> DOUBLE", func(_ *Context, a []types.Value) (types.Value, error) { return double(float64(a[0].Int)) }).
			bound("x DECIMAL"+f.places+" -> DECIMAL", f.decimal.bindToScale).
			row("x DOUBLE -> DOUBLE", func(_ *Context, a []types.Value) (types.Value, error) { return double(f.double(a[0].Double())) }).
			removing(roundedNumbers)
	}
}

func divideDoubles(_ *Context, a []types.Value) (types.Value, error) {
	if a[1].Double() == 0 && !math.IsNaN(a[0].Double()) {
		return fail(errDivisionByZero)
	}
	return double(a[0].Double() / a[1].Double())
}

// bindToScale is bindDecimal with a result whose scale is the number of places, if that is a constant.
func (m rounding) bindToScale(b *binding) (rowFunc, error) {
	round, err := m.bindDecimal(b)
	rounded, scale := b.result, 0
	if len(b.args) == 2 {
		scale = rounded.Scale
		if places := b.args[1].Const; places != nil {
			scale = int(min(max(places.Int, 0), types.MaxPrecision))
		}
	}
	result := types.DecimalOf(min(max(rounded.Precision-rounded.Scale+scale, 1), types.MaxPrecision), scale)
	b.result = result
	return func(c *Context, a []types.Value) (types.Value, error) {
		v, err := round(c, a)
		if err != nil {
			return fail(err)
		}
		return rescale(c, rounded, result, v)
	}, err
}

// leadingGroup returns the position of a number's first group of digits, which is 0 just before the point, and those digits.
func leadingGroup(unscaled *big.Int, scale int) (weight int, digits string) {
	if unscaled.Sign() == 0 {
		return 0, ""
	}
	text := strings.TrimPrefix(unscaled.String(), "-")
	exponent := len(text) - 1 - scale
	length := (exponent%groupDigits+groupDigits)%groupDigits + 1
	return (exponent - length + 1) / groupDigits, (strings.Repeat("0", groupDigits-length) + text + "000")[:groupDigits]
}

// quotientType returns a type that holds every quotient of two types. divisor is nil unless it is a constant.
func quotientType(x, y *types.Type, divisor *types.Value) (*types.Type, error) {
	lowest, highest := -(x.Scale+groupDigits-1)/groupDigits, max(y.Precision-y.Scale-1, 0)/groupDigits
	if divisor != nil && !divisor.Null {
		highest, _ = leadingGroup(types.Unscaled(new(big.Int), y, *divisor), y.Scale)
	}
	scale := max(quotientPrecision-groupDigits*(lowest-highest-1), x.Scale, y.Scale)
	precision := x.Precision - x.Scale + y.Scale + 1 + scale
	if precision > types.MaxPrecision {
		return nil, errWideQuotient
	}
	return types.DecimalOf(precision, scale), nil
}

// quotient divides two unscaled values as PostgreSQL does. It changes x.
func quotient(c *Context, result *types.Type, x *big.Int, xScale int, y *big.Int, yScale int) (types.Value, error) {
	if y.Sign() == 0 {
		return fail(errDivisionByZero)
	}
	xWeight, xDigits := leadingGroup(x, xScale)
	yWeight, yDigits := leadingGroup(y, yScale)
	weight := xWeight - yWeight
	if xDigits <= yDigits {
		weight--
	}
	scale := min(max(quotientPrecision-groupDigits*weight, xScale, yScale), result.Scale)
	x.Quo(x.Mul(x, types.Pow10(scale+yScale-xScale+1)), y) // one more digit decides the rounding
	x.Quo(x.Add(x, big.NewInt(int64(5*x.Sign()))), big.NewInt(10))
	return types.DecimalValue(c.Arena, result, x, scale, types.Exact)
}

func bindQuotient(b *binding) (_ rowFunc, err error) {
	x, y, divisor := b.params[0], b.params[1], b.args[1].Const
	if divisor != nil && isInteger(b.args[1].Type) {
		b.result, err = quotientType(x, types.DecimalOf(types.SmallPrecision, 0), divisor) // this type holds it as an integer is held
	} else {
		b.result, err = quotientType(x, y, divisor)
	}
	result := b.result
	return func(c *Context, a []types.Value) (types.Value, error) {
		return quotient(c, result, bigAt(x, a[0], x.Scale), x.Scale, bigAt(y, a[1], y.Scale), y.Scale)
	}, err
}

func definePostgresSums(r *registry) {
	sum := func(b *binding) (accumulator, error) {
		if t := b.params[0]; t.Kind == types.Decimal {
			b.result = sumType(t)
		}
		return counting(bindSum(b, false), nil), nil
	}
	r.variant("SUM").aggregate("value INT -> BIGINT", sum).aggregate("value DECIMAL -> DECIMAL", sum).
		aggregate("value DOUBLE -> DOUBLE", sum).removing(emptySums)
	r.variant("AVG").aggregate("value DECIMAL -> DECIMAL", bindDecimalMean).
		aggregate("value DOUBLE -> DOUBLE", func(b *binding) (accumulator, error) {
			mean, err := bindAverage(b)
			return counting(mean, nil), err
		}).removing(emptySums)
}

func bindDecimalMean(b *binding) (_ accumulator, err error) {
	t, sum := b.params[0], sumType(b.params[0])
	b.result, err = quotientType(t, types.DecimalOf(rowCountDigits, 0), nil)
	result := b.result
	return counting(summingDecimals(t, sum).accumulator(), func(c *Context, v types.Value, count int64) (types.Value, error) {
		return quotient(c, result, bigAt(sum, v, t.Scale), t.Scale, big.NewInt(count), 0)
	}), err
}

// counting makes an aggregate NULL while it has no values. Its state is a word that counts them, and then that of inner.
// finish, if set, computes the result from inner's.
func counting(inner accumulator, finish func(c *Context, v types.Value, count int64) (types.Value, error)) accumulator {
	const word = 8
	change := func(state []byte, values int64, apply func(rest []byte) ([]byte, error)) ([]byte, error) {
		if values == 0 {
			return state, nil
		}
		state = zeroFilled(state, word)
		rest, err := apply(state[word:])
		if err != nil {
			return state, err
		}
		words(state).addInt(0, values)
		return append(state[:word], rest...), nil
	}
	type rowUpdate = func(*Context, []byte, []types.Value) ([]byte, error)
	update := func(sign int64, apply rowUpdate) rowUpdate {
		return func(c *Context, state []byte, a []types.Value) ([]byte, error) {
			if a[0].Null {
				return state, nil
			}
			return change(state, sign, func(rest []byte) ([]byte, error) { return apply(c, rest, a) })
		}
	}
	count := func(state []byte) int64 { return words(zeroFilled(slices.Clip(state), word)).int(0) }
	return accumulator{
		add: update(1, inner.add), retract: update(-1, inner.retract),
		merge: func(c *Context, state, later []byte) ([]byte, error) {
			return change(state, count(later), func(rest []byte) ([]byte, error) { return inner.merge(c, rest, later[word:]) })
		},
		value: func(c *Context, state []byte) (types.Value, error) {
			if len(state) == 0 || count(state) == 0 && !envfault.On(envfault.EmptiedSumIsZero) {
				return null()
			}
			v, err := inner.value(c, state[word:])
			if err != nil || finish == nil {
				return v, err
			}
			return finish(c, v, count(state))
		},
	}
}
