package function

import (
	"errors"
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Decimals are computed as int64 while the unscaled values fit, whatever their declared precision,
// and with math/big otherwise. The functions here take INT and BIGINT as decimals of scale 0.

var errDivisionByZero = errors.New("division by zero")

var powersOfTen = [...]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

func magnitude(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}

// multiplySmall returns x * y if that is below 2^62 in magnitude, so that two results can be added.
func multiplySmall(x, y int64) (_ int64, ok bool) {
	high, low := bits.Mul64(magnitude(x), magnitude(y))
	return x * y, high == 0 && low < 1<<62
}

// smallAt returns a decimal's unscaled value at a scale, if that is exact and below 2^62 in magnitude.
func smallAt(t *types.Type, v types.Value, scale int) (_ int64, ok bool) {
	shift := scale - t.Scale
	if shift < 0 || shift >= len(powersOfTen) || len(v.Bytes) > 8 {
		return 0, false
	}
	if len(v.Bytes) > 0 {
		v.Int = types.SignExtend(v.Bytes)
	}
	return multiplySmall(v.Int, powersOfTen[shift])
}

// bigAt returns a decimal's unscaled value at a scale that is at least its own.
func bigAt(t *types.Type, v types.Value, scale int) *big.Int {
	z := types.Unscaled(new(big.Int), t, v)
	return z.Mul(z, types.Pow10(scale-t.Scale))
}

// smallDecimal returns the DECIMAL of type t with an unscaled value.
func smallDecimal(c *Context, t *types.Type, n int64) (types.Value, error) {
	if !t.HoldsBytes() {
		if magnitude(n) >= uint64(powersOfTen[t.Precision]) {
			return fail(types.ErrOverflow)
		}
		return integer(n)
	}
	out := c.Arena.Begin()
	for shift := bits.Len64(uint64(n^n>>63)) / 8 * 8; shift >= 0; shift -= 8 {
		out = append(out, byte(n>>shift))
	}
	return c.keep(out)
}

func rescale(c *Context, from, to *types.Type, v types.Value) (types.Value, error) {
	if n, ok := smallAt(from, v, to.Scale); ok {
		return smallDecimal(c, to, n)
	}
	return types.DecimalValue(c.Arena, to, bigAt(from, v, from.Scale), from.Scale, types.HalfUp)
}

func decimalToDouble(t *types.Type, v types.Value) float64 {
	if n, ok := smallAt(t, v, t.Scale); ok && magnitude(n) < 1<<53 && t.Scale < len(powersOfTen) {
		return float64(n) / float64(powersOfTen[t.Scale]) // both are exact, so the quotient is rounded once
	}
	f, _ := strconv.ParseFloat(string(types.AppendDecimal(nil, t, v)), 64) // infinite if out of range
	return f
}

// decimalToInteger drops the fraction, and returns the lowest 64 bits and whether those are all.
func decimalToInteger(t *types.Type, v types.Value) (_ int64, exact bool) {
	if n, ok := smallAt(t, v, t.Scale); ok && t.Scale < len(powersOfTen) {
		return n / powersOfTen[t.Scale], true
	}
	z := bigAt(t, v, t.Scale)
	z.Quo(z, types.Pow10(t.Scale))
	exact = z.IsInt64()
	return int64(z.And(z, new(big.Int).SetUint64(math.MaxUint64)).Uint64()), exact
}

func decimalSign(v types.Value) int {
	switch {
	case v.Int < 0 || len(v.Bytes) > 0 && v.Bytes[0] >= 0x80:
		return -1
	case v.Int == 0 && len(v.Bytes) <= 1 && types.SignExtend(v.Bytes) == 0:
		return 0
	default:
		return 1
	}
}

func negateDecimal(c *Context, t *types.Type, v types.Value) (types.Value, error) {
	if n, ok := smallAt(t, v, t.Scale); ok {
		return smallDecimal(c, t, -n)
	}
	z := bigAt(t, v, t.Scale)
	return types.DecimalValue(c.Arena, t, z.Neg(z), t.Scale, types.Exact)
}

// decimalResult returns the type of an arithmetic operator's result.
func decimalResult(op byte, x, y *types.Type) (*types.Type, error) {
	scale := max(x.Scale, y.Scale)
	var whole int
	switch op {
	case '*':
		scale, whole = x.Scale+y.Scale, x.Precision-x.Scale+y.Precision-y.Scale+1
	case '/':
		scale, whole = max(6, x.Scale+y.Precision+1), x.Precision-x.Scale+y.Scale
	case '%':
		whole = min(x.Precision-x.Scale, y.Precision-y.Scale)
	default:
		whole = max(x.Precision-x.Scale, y.Precision-y.Scale) + 1
	}
	if whole+scale > types.MaxPrecision {
		return nil, errors.New("the result would be a DECIMAL of more than 1000 digits; CAST an operand to a narrower type")
	}
	return types.DecimalOf(whole+scale, scale), nil
}

func bindDecimalArithmetic(b *binding) (_ rowFunc, err error) {
	op := b.name[0]
	if b.result, err = decimalResult(op, b.params[0], b.params[1]); err != nil {
		return nil, err
	}
	x, y, result := b.args[0].Type, b.args[1].Type, b.result
	b.params[0], b.params[1] = x, y
	xScale, yScale := result.Scale, result.Scale // at these scales, integer arithmetic gives the result's
	switch op {
	case '*':
		xScale, yScale = x.Scale, y.Scale
	case '/':
		xScale, yScale = result.Scale+y.Scale, y.Scale
	}
	return func(c *Context, a []types.Value) (types.Value, error) {
		if (op == '/' || op == '%') && decimalSign(a[1]) == 0 {
			return fail(errDivisionByZero)
		}
		p, ok1 := smallAt(x, a[0], xScale)
		q, ok2 := smallAt(y, a[1], yScale)
		if _, fits := multiplySmall(p, q); ok1 && ok2 && (fits || op != '*') {
			if op == '/' {
				return divideSmall(c, result, p, q)
			}
			n, _ := compute(op, p, q) // smallAt and multiplySmall leave room
			return smallDecimal(c, result, n)
		}
		z, w := bigAt(x, a[0], xScale), bigAt(y, a[1], yScale)
		switch op {
		case '+':
			z.Add(z, w)
		case '-':
			z.Sub(z, w)
		case '*':
			z.Mul(z, w)
		case '%':
			z.Rem(z, w)
		default:
			return divideBig(c, result, z, w)
		}
		return types.DecimalValue(c.Arena, result, z, result.Scale, types.Exact)
	}, nil
}

func (c *Context) roundsQuotients() bool { return !c.Legacy || fault.On(fault.StoredDivisionRounded) }

// divideSmall returns the DECIMAL whose unscaled value is p / q, with halves rounded away from zero.
func divideSmall(c *Context, t *types.Type, p, q int64) (types.Value, error) {
	quotient, rest := p/q, magnitude(p%q)
	if rest != 0 && !c.roundsQuotients() {
		return fail(types.ErrInexact)
	}
	if 2*rest >= magnitude(q) {
		quotient += (p^q)>>63 | 1
	}
	return smallDecimal(c, t, quotient)
}

// divideBig is divideSmall for any numbers. It changes p.
func divideBig(c *Context, t *types.Type, p, q *big.Int) (types.Value, error) {
	sign := int64(p.Sign() * q.Sign())
	quotient, rest := p.QuoRem(p, q, new(big.Int))
	if rest.Sign() != 0 && !c.roundsQuotients() {
		return fail(types.ErrInexact)
	}
	if rest.Lsh(rest, 1).CmpAbs(q) >= 0 {
		quotient.Add(quotient, rest.SetInt64(sign))
	}
	return types.DecimalValue(c.Arena, t, quotient, t.Scale, types.Exact)
}
