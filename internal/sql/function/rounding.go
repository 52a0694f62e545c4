package function

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// wideWholeDigits is the number of digits before the point from which ROUND does not widen a
// column's type. Statements written for ksqlDB rely on those result types.
const wideWholeDigits = 17

var errRoundedRange = errors.New("the rounded number is outside the range of the result's type")

// rounding is a direction in which digits are dropped.
type rounding uint8

const (
	down rounding = iota
	up
	nearest // halves go towards positive infinity
	towardsZero
	awayFromZero // to the nearest, and halves away from zero
)

// roundsAway reports whether dropping digits that are not all 0 raises the magnitude of the rest.
// half is -1, 0 or 1 as the dropped digits are less than, exactly or more than a half.
func (m rounding) roundsAway(negative bool, half int) bool {
	switch m {
	case down:
		return negative
	case up:
		return !negative
	case nearest:
		return half > 0 || half == 0 && !negative
	case awayFromZero:
		return half >= 0
	default:
		return false
	}
}

func defineRounding(r *registry) {
	r.category = "Numbers"
	wholeNumber := func(f *Function, m rounding, round func(float64) float64) {
		f.row("x INT -> INT", first).row("x BIGINT -> BIGINT", first).bound("x DECIMAL -> DECIMAL", m.bindDecimal).
			row("x DOUBLE -> DOUBLE", func(_ *Context, a []types.Value) (types.Value, error) { return double(round(a[0].Double())) })
	}
	wholeNumber(r.define("CEIL", "The lowest whole number that is not below x."), up, math.Ceil)
	wholeNumber(r.define("FLOOR", "The highest whole number that is not above x."), down, math.Floor)
	toPlaces := func(f *Function, m rounding) {
		f.row("x BIGINT -> BIGINT", first).bound("x DECIMAL | places INT -> DECIMAL", m.bindDecimal).
			row("x DOUBLE -> BIGINT", m.doubleToInteger).row("x DOUBLE; places INT -> DOUBLE", m.doubleToPlaces)
	}
	toPlaces(r.define("ROUND", "Rounds to a number of places after the point, or before it if negative. Halves go up: -1.5 becomes -1."), nearest)
	toPlaces(r.define("TRUNC", "Drops the digits beyond a number of places after the point, or before it if negative."), towardsZero)
}

func (m rounding) doubleToInteger(_ *Context, a []types.Value) (types.Value, error) {
	x := a[0].Double()
	if floor := math.Floor(x); m == nearest && x-floor >= 0.5 {
		x = floor + 1
	} else if m == nearest {
		x = floor
	}
	if x >= math.MinInt64 && x < -math.MinInt64 { // false for NaN
		return integer(int64(x))
	}
	return fail(errRoundedRange)
}

// doubleToPlaces rounds the digits that the number prints as, so that 1.005 becomes 1.01.
func (m rounding) doubleToPlaces(_ *Context, a []types.Value) (types.Value, error) {
	x, places := a[0].Double(), a[1].Int
	if math.IsNaN(x) || math.IsInf(x, 0) || x == 0 {
		return a[0], nil
	}
	var buf [32]byte
	mantissa, exponent, _ := bytes.Cut(strconv.AppendFloat(buf[:0], math.Abs(x), 'e', -1, 64), []byte("e"))
	power, _ := strconv.ParseInt(string(exponent), 10, 64)
	var n, digits int64
	for _, c := range mantissa {
		if c != '.' {
			n, digits = n*10+int64(c-'0'), digits+1
		}
	}
	drop := digits - 1 - power - places
	if drop <= 0 {
		return a[0], nil
	}
	if x < 0 {
		n = -n
	}
	n = m.divide(n, powersOfTen[min(drop, types.SmallPrecision)]) // n has at most 17 digits
	text := strconv.AppendInt(append(strconv.AppendInt(buf[:0], n, 10), 'e'), -places, 10)
	x, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return fail(errRoundedRange)
	}
	return double(x)
}

// divide returns n / unit, rounded.
func (m rounding) divide(n, unit int64) int64 {
	quotient, rest := n/unit, int64(magnitude(n%unit))
	if rest != 0 && m.roundsAway(n < 0, int(min(max(2*rest-unit, -1), 1))) {
		return quotient + (n>>63 | 1)
	}
	return quotient
}

// decimalResult returns the type of a rounded DECIMAL. It has room for a carry, as from 9.5 to 10.
func (m rounding) decimalResult(t *types.Type, args []Arg) *types.Type {
	whole, scale := t.Precision-t.Scale, t.Scale
	if len(args) == 1 && m >= nearest {
		scale = 0
	}
	carries := m != towardsZero && (t.Scale > 0 || len(args) == 2)
	keepsType := m == nearest && whole >= wideWholeDigits && args[0].Const == nil
	if carries && !keepsType {
		whole++
	}
	return types.DecimalOf(min(max(whole+scale, 1), types.MaxPrecision), scale)
}

func (m rounding) bindDecimal(b *binding) (rowFunc, error) {
	t := b.params[0]
	result := m.decimalResult(t, b.args)
	b.result = result
	return func(c *Context, a []types.Value) (types.Value, error) {
		places := 0
		if len(a) == 2 {
			places = int(min(max(a[1].Int, -types.MaxPrecision-1), int64(t.Scale)))
		}
		if n, ok := smallAt(t, a[0], t.Scale); ok && t.Scale-places < len(powersOfTen) {
			return smallDecimal(c, result, m.divide(n, powersOfTen[t.Scale-places])*powersOfTen[result.Scale-places])
		}
		z, unit, rest := bigAt(t, a[0], t.Scale), types.Pow10(t.Scale-places), new(big.Int)
		sign := z.Sign()
		z.QuoRem(z, unit, rest)
		if rest.Sign() != 0 && m.roundsAway(sign < 0, rest.Lsh(rest, 1).CmpAbs(unit)) {
			z.Add(z, big.NewInt(int64(sign)))
		}
		return types.DecimalValue(c.Arena, result, z, places, types.Exact)
	}, nil
}
