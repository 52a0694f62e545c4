package function

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNoRandom = errors.New("no source of random numbers is available here")

func defineNumbers(r *registry) {
	r.category = "Numbers"
	unary := func(name, description string, f func(float64) float64) *Function {
		return r.define(name, description).row("x DOUBLE -> DOUBLE", func(_ *Context, a []types.Value) (types.Value, error) {
			return double(f(a[0].Double()))
		})
	}
	binary := func(f func(x, y float64) float64) rowFunc {
		return func(_ *Context, a []types.Value) (types.Value, error) { return double(f(a[0].Double(), a[1].Double())) }
	}
	unary("ACOS", "The inverse cosine, in radians.", math.Acos)
	unary("ASIN", "The inverse sine, in radians.", math.Asin)
	unary("ATAN", "The inverse tangent, in radians.", math.Atan)
	unary("CBRT", "The cube root.", math.Cbrt)
	unary("COS", "The cosine of an angle in radians.", math.Cos)
	unary("COSH", "The hyperbolic cosine.", math.Cosh)
	unary("COT", "The cotangent of an angle in radians.", func(x float64) float64 { return 1 / math.Tan(x) })
	unary("DEGREES", "Converts radians to degrees.", func(x float64) float64 { return x * (180 / math.Pi) })
	unary("EXP", "e to the power of x.", math.Exp)
	unary("LN", "The natural logarithm.", naturalLog)
	unary("LOG", "The logarithm to a base, by default e.", naturalLog).row("base DOUBLE; x DOUBLE -> DOUBLE", binary(logarithm))
	unary("RADIANS", "Converts degrees to radians.", radians)
	unary("SIN", "The sine of an angle in radians.", math.Sin)
	unary("SINH", "The hyperbolic sine.", math.Sinh)
	unary("SQRT", "The square root.", math.Sqrt)
	unary("TAN", "The tangent of an angle in radians.", math.Tan)
	unary("TANH", "The hyperbolic tangent.", math.Tanh)
	r.define("ATAN2", "The angle of the point (x, y), in radians.").row("y DOUBLE; x DOUBLE -> DOUBLE", binary(math.Atan2))
	r.define("POWER", "The base to the power of the exponent.").row("base DOUBLE; exponent DOUBLE -> DOUBLE", binary(math.Pow))
	r.define("PI", "The number π.").row("-> DOUBLE", func(*Context, []types.Value) (types.Value, error) { return double(math.Pi) })
	r.define("RANDOM", "A random number of at least 0 and below 1.").bound("-> DOUBLE", volatile(random))
	r.define("GEO_DISTANCE", "The distance between two points on the Earth, in 'KM' (the default) or 'MILES'.").
		row("lat1 DOUBLE; lon1 DOUBLE; lat2 DOUBLE; lon2 DOUBLE | unit STRING -> DOUBLE", geoDistance).takingNull()
	r.define("GREATEST", "The highest value that is not NULL.").bound("value T; more T... -> T", bindExtreme(1)).takingNull()
	r.define("LEAST", "The lowest value that is not NULL.").bound("value T; more T... -> T", bindExtreme(-1)).takingNull()
	abs, sign := r.define("ABS", "The absolute value."), r.define("SIGN", "-1, 0 or 1 for a negative number, zero or a positive number.")
	for _, t := range numberTypes {
		abs.bound("x "+t+" -> "+t, bindAbs)
	}
	sign.row("x DOUBLE -> INT", func(_ *Context, a []types.Value) (types.Value, error) {
		return integer(int64(cmp.Compare(a[0].Double(), 0)))
	})
}

func volatile(row rowFunc) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		b.volatile = true
		return row, nil
	}
}

func random(c *Context, _ []types.Value) (types.Value, error) {
	if c.Random == nil {
		return fail(errNoRandom)
	}
	return double(float64(c.Random.Uint64()>>11) / (1 << 53))
}

func radians(degrees float64) float64 { return degrees * (math.Pi / 180) }

// naturalLog is more precise than math.Log, whose last digit differs from Java's for numbers as
// plain as 3. With x = m * 2^k and s = (m-1) / (m+1), the result is k ln 2 + 2 (s + s³/3 + s⁵/5 + ...).
func naturalLog(x float64) float64 {
	const ln2High, ln2Low = 0x1.62e42feep-1, math.Ln2 - 0x1.62e42feep-1 // k * ln2High is exact
	if x <= 0 || math.IsNaN(x) || math.IsInf(x, 1) {
		return math.Log(x)
	}
	m, k := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, k = 2*m, k-1
	}
	f := m - 1
	s := f / (2 + f)
	lost := math.FMA(-s, f, f-2*s) / (2 + f) // what rounding took from s
	series := 0.0
	for n := 25.0; n > 1; n -= 2 {
		series = (series + 1/n) * s * s
	}
	whole := float64(k) * ln2High
	sum := whole + 2*s
	return sum + (whole - sum + 2*s + float64(k)*ln2Low + 2*(lost+s*series))
}

func logarithm(base, x float64) float64 {
	if base <= 0 || base == 1 {
		return math.NaN()
	}
	return naturalLog(x) / naturalLog(base)
}

func bindAbs(b *binding) (rowFunc, error) {
	t := b.params[0]
	b.result = t
	return func(c *Context, a []types.Value) (types.Value, error) {
		if decimalSign(a[0]) < 0 { // a DOUBLE's sign is that of its bits
			return negate(c, t, a[0])
		}
		return a[0], nil
	}, nil
}

// bindExtreme binds GREATEST with the direction 1, and LEAST with -1.
func bindExtreme(direction int) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		t := b.result
		if t.Kind == types.Null || t.Nested() {
			return nil, fmt.Errorf("%s cannot order values of type %s; pass numbers, texts or times", b.name, t)
		}
		for _, arg := range b.args { // the dialect mixes columns of different kinds only in a DOUBLE
			if arg.Const == nil && arg.Type.Kind != types.Null && arg.Type.Kind != t.Kind && t.Kind != types.Double {
				return nil, fmt.Errorf("%s does not mix %s and %s; CAST the arguments to one type", b.name, arg.Type, t.Kind)
			}
		}
		return func(_ *Context, a []types.Value) (types.Value, error) { return extreme(t, direction, a), nil }, nil
	}
}

func extreme(t *types.Type, direction int, values []types.Value) types.Value {
	best := types.NullValue
	for _, v := range values {
		if !v.Null && (best.Null || Compare(t, v, best) == direction) {
			best = v
		}
	}
	return best
}

var (
	errCoordinate   = errors.New("a latitude must be from -90 to 90, and a longitude from -180 to 180")
	errDistanceUnit = errors.New("the unit must be 'KM' or 'MILES'")
)

func geoDistance(_ *Context, a []types.Value) (types.Value, error) {
	for i, v := range a[:4] {
		if v.Null {
			return null()
		}
		if math.Abs(v.Double()) > float64(90+i%2*90) {
			return fail(errCoordinate)
		}
	}
	radius := 6371.0
	if len(a) == 5 && !a[4].Null {
		switch strings.ToUpper(string(a[4].Bytes)) {
		case "KM", "KILOMETER", "KILOMETERS", "KILOMETRE", "KILOMETRES":
		case "MI", "MILE", "MILES":
			radius = 3959
		default:
			return fail(errDistanceUnit)
		}
	}
	lat1, lat2 := a[0].Double(), a[2].Double()
	north, east := math.Sin(radians(lat2-lat1)/2), math.Sin(radians(a[3].Double()-a[1].Double())/2)
	haversine := north*north + east*east*math.Cos(radians(lat1))*math.Cos(radians(lat2))
	return double(2 * radius * math.Asin(math.Sqrt(min(haversine, 1))))
}
