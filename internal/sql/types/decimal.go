package types

import (
	"errors"
	"math/big"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/twos"
)

const (
	// SmallPrecision is the most digits of a DECIMAL whose unscaled value is held as a number.
	SmallPrecision = 18
	// MaxPrecision is the most digits of a DECIMAL.
	MaxPrecision = 1000
)

// The errors of conversions to DECIMAL. They never quote the value, which may be a record's.
var (
	ErrNotANumber = errors.New("the text is not a number")
	ErrOverflow   = errors.New("the number has too many digits before the point for its DECIMAL type")
	ErrInexact    = errors.New("the number has too many digits after the point for its DECIMAL type")
)

// Rounding says what happens to digits beyond a DECIMAL's scale.
type Rounding uint8

// The ways to round.
const (
	Exact  Rounding = iota // fail with ErrInexact unless they are all 0
	HalfUp                 // round halves away from zero
)

// Unscaled sets z to the unscaled value of v, a DECIMAL of type t that is not NULL, and returns z.
func Unscaled(z *big.Int, t *Type, v Value) *big.Int {
	if !t.HoldsBytes() {
		return z.SetInt64(v.Int)
	}
	return twos.Set(z, v.Bytes)
}

// SignExtend reads a big-endian, signed integer of at most 8 bytes.
func SignExtend(b []byte) (n int64) {
	if len(b) > 0 && b[0] >= 0x80 {
		n = -1
	}
	for _, c := range b {
		n = n<<8 | int64(c)
	}
	return n
}

// Pow10 returns 10 to the power of n, which must not be negative.
func Pow10(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// DecimalValue returns z / 10^scale as a value of type t, whose bytes are in the arena. It may
// change z. Errors: ErrOverflow, ErrInexact.
func DecimalValue(a *Arena, t *Type, z *big.Int, scale int, r Rounding) (Value, error) {
	switch shift := t.Scale - scale; {
	case z.Sign() == 0:
	case shift > t.Precision:
		return NullValue, ErrOverflow
	case shift > 0:
		z.Mul(z, Pow10(shift))
	case shift < 0:
		// A divisor with more digits than z has bits gives the same result as any larger one.
		divisor, sign, rest := Pow10(min(-shift, z.BitLen()+1)), z.Sign(), new(big.Int)
		z.QuoRem(z, divisor, rest)
		if rest.Sign() != 0 && r == Exact {
			return NullValue, ErrInexact
		}
		if rest.Lsh(rest, 1).CmpAbs(divisor) >= 0 {
			z.Add(z, big.NewInt(int64(sign)))
		}
	}
	switch {
	case z.CmpAbs(Pow10(t.Precision)) >= 0:
		return NullValue, ErrOverflow
	case t.HoldsBytes():
		return Value{Bytes: a.Keep(twos.Append(a.Begin(), z))}, nil
	default:
		return Value{Int: z.Int64()}, nil
	}
}

// ParseDecimal reads a number such as -1.50 or 15e-1 as a value of type t, whose bytes are in
// the arena. A plain number that fits a small DECIMAL costs no allocation. Errors: ErrNotANumber,
// ErrOverflow, ErrInexact.
func ParseDecimal(a *Arena, t *Type, text []byte, r Rounding) (Value, error) {
	if unscaled, ok := parseSmallDecimal(t, text); ok {
		return Value{Int: unscaled}, nil
	}
	if len(text) > 4*MaxPrecision { // reading digits takes quadratic time
		return NullValue, ErrOverflow
	}
	mantissa, exponent := string(text), int64(0)
	if i := strings.IndexAny(mantissa, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(mantissa[i+1:], 10, 32); err != nil {
			return NullValue, ErrNotANumber
		}
		mantissa = mantissa[:i]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	z, ok := new(big.Int).SetString(whole+fraction, 10)
	if !ok || strings.ContainsAny(fraction, "+-") {
		return NullValue, ErrNotANumber
	}
	return DecimalValue(a, t, z, len(fraction)-int(exponent), r)
}

// parseSmallDecimal reads a number without an exponent that needs no rounding.
func parseSmallDecimal(t *Type, text []byte) (unscaled int64, ok bool) {
	sign := int64(1)
	if len(text) > 0 && text[0] == '-' {
		sign, text = -1, text[1:]
	}
	whole, fraction, point := 0, 0, false
	for _, c := range text {
		switch {
		case c == '.' && !point:
			point = true
			continue
		case c < '0' || c > '9':
			return 0, false
		case point:
			fraction++
		default:
			whole++
		}
		unscaled = unscaled*10 + int64(c-'0')
	}
	if t.HoldsBytes() || whole+fraction == 0 || whole > t.Precision-t.Scale || fraction > t.Scale {
		return 0, false
	}
	for ; fraction < t.Scale; fraction++ {
		unscaled *= 10
	}
	return sign * unscaled, true
}

// AppendDecimal appends v, a DECIMAL of type t that is not NULL, with t.Scale digits after the point.
func AppendDecimal(dst []byte, t *Type, v Value) []byte {
	var buf [24]byte
	var digits []byte
	switch {
	case !t.HoldsBytes():
		digits = strconv.AppendInt(buf[:0], v.Int, 10)
	case len(v.Bytes) <= 8:
		digits = strconv.AppendInt(buf[:0], SignExtend(v.Bytes), 10)
	default:
		digits = twos.Set(new(big.Int), v.Bytes).Append(nil, 10)
	}
	if digits[0] == '-' {
		dst, digits = append(dst, '-'), digits[1:]
	}
	whole := len(digits) - t.Scale
	if whole > 0 {
		dst, digits = append(dst, digits[:whole]...), digits[whole:]
	} else {
		dst = append(dst, '0')
	}
	if t.Scale > 0 {
		dst = append(dst, '.')
	}
	for ; whole < 0; whole++ {
		dst = append(dst, '0')
	}
	return append(dst, digits...)
}
