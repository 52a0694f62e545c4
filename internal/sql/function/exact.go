package function

import (
	"math"
	"math/big"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The aggregates of doubles over a table keep their sums without rounding, so that a retracted row leaves
// no trace. Only the result is rounded. A sum of doubles has at most about 2,200 bits, and one of products
// twice that, however many rows the group has.

// doubleBits is the precision of a DOUBLE.
const doubleBits = 53

// unroundedBits is the least precision of a result before it is rounded to a DOUBLE.
const unroundedBits = 64

// exactNumber is mantissa * 2^exponent.
type exactNumber struct {
	mantissa big.Int
	exponent int
}

// setDouble takes a finite number.
func (z *exactNumber) setDouble(f float64) *exactNumber {
	fraction, exponent := math.Frexp(f)
	z.mantissa.SetInt64(int64(fraction * (1 << doubleBits)))
	z.exponent = exponent - doubleBits
	return z
}

func (z *exactNumber) setInt(n int64) *exactNumber {
	z.mantissa.SetInt64(n)
	z.exponent = 0
	return z
}

func (z *exactNumber) setProduct(x, y *exactNumber) *exactNumber {
	z.mantissa.Mul(&x.mantissa, &y.mantissa)
	z.exponent = x.exponent + y.exponent
	return z
}

// add adds sign * x, and may change the form of x. It leaves the mantissa odd, or both parts 0, so that equal
// sums have equal states.
func (z *exactNumber) add(x *exactNumber, sign int64) {
	lowest := min(z.exponent, x.exponent)
	for _, n := range [...]*exactNumber{z, x} {
		n.mantissa.Lsh(&n.mantissa, uint(n.exponent-lowest))
		n.exponent = lowest
	}
	if sign > 0 {
		z.mantissa.Add(&z.mantissa, &x.mantissa)
	} else {
		z.mantissa.Sub(&z.mantissa, &x.mantissa)
	}
	zeros := z.mantissa.TrailingZeroBits()
	z.exponent += int(zeros)
	if z.mantissa.Rsh(&z.mantissa, zeros).Sign() == 0 {
		z.exponent = 0
	}
}

// moments is the decoded state of an exact aggregate. Each call reuses one.
type moments struct {
	// counts has the number of rows of each class. Only finite rows are in sums.
	counts [rowClasses]int64
	sums   []exactNumber

	x, y, term exactNumber // scratch
	remainder  big.Int
	root       big.Int
	rounded    big.Float
}

// The classes of rows.
const (
	finiteRows = iota
	nanRows
	positiveInfiniteRows
	negativeInfiniteRows
	rowClasses
)

// The positions in moments.sums. An aggregate has the first one, two or five.
const (
	sumOfX = iota
	sumOfXX
	sumOfY
	sumOfYY
	sumOfXY
)

func classOf(f float64) int {
	switch {
	case math.IsNaN(f):
		return nanRows
	case math.IsInf(f, 1):
		return positiveInfiniteRows
	case math.IsInf(f, -1):
		return negativeInfiniteRows
	default:
		return finiteRows
	}
}

func (m *moments) load(state []byte) {
	var v types.Value
	for i := range m.counts {
		v, state = types.ReadValue(state) // an empty state reads as NULLs, which hold 0
		m.counts[i] = v.Int
	}
	for i := range m.sums {
		v, state = types.ReadValue(state)
		m.sums[i].exponent = int(v.Int)
		v, state = types.ReadValue(state)
		twos.Set(&m.sums[i].mantissa, v.Bytes)
	}
}

func (m *moments) append(dst []byte) []byte {
	for _, n := range m.counts {
		dst = types.AppendValue(dst, types.Value{Int: n})
	}
	for i := range m.sums {
		var start int
		dst, start = types.BeginNested(types.AppendValue(dst, types.Value{Int: int64(m.sums[i].exponent)}))
		dst = types.EndNested(twos.Append(dst, &m.sums[i].mantissa), start)
	}
	return dst
}

// count adds a row if sign is 1, and retracts it if sign is -1. An aggregate of one argument passes it twice.
func (m *moments) count(x, y float64, sign int64) {
	class := max(classOf(x), classOf(y))
	m.counts[class] += sign
	if class != finiteRows {
		return
	}
	factors := [...][2]float64{sumOfX: {x, 1}, sumOfXX: {x, x}, sumOfY: {y, 1}, sumOfYY: {y, y}, sumOfXY: {x, y}}
	for i := range m.sums {
		m.sums[i].add(m.term.setProduct(m.x.setDouble(factors[i][0]), m.y.setDouble(factors[i][1])), sign)
	}
}

func (m *moments) rows() (n int64) {
	for _, count := range m.counts {
		n += count
	}
	return n
}

// quotient returns the double nearest to x / y. y is positive. Neither may be m.term.
func (m *moments) quotient(x, y *exactNumber) float64 {
	m.divide(x, y, unroundedBits)
	return m.round(m.remainder.Sign())
}

// rootOfQuotient is like quotient for the square root of x / y. x is not negative.
func (m *moments) rootOfQuotient(x, y *exactNumber) float64 {
	m.divide(x, y, 2*unroundedBits)
	root, rest := m.root.Sqrt(&m.term.mantissa), m.remainder.Sign()
	if rest == 0 {
		rest = m.term.mantissa.Cmp(m.remainder.Mul(root, root))
	}
	m.term.mantissa.Set(root)
	m.term.exponent /= 2
	return m.round(rest)
}

// divide sets m.term to x / y, truncated to at least the given number of bits and with an even exponent,
// and sets m.remainder.
func (m *moments) divide(x, y *exactNumber, bits int) {
	q, shift := &m.term.mantissa, max(0, bits+y.mantissa.BitLen()-x.mantissa.BitLen())
	shift += (x.exponent - y.exponent - shift) & 1
	q.QuoRem(q.Lsh(&x.mantissa, uint(shift)), &y.mantissa, &m.remainder)
	m.term.exponent = x.exponent - y.exponent - shift
}

// round returns the double nearest to a number that was truncated to m.term. rest is the sign of what was cut off.
func (m *moments) round(rest int) float64 {
	// The number gets one more bit, which is set if any further bit would be.
	q := &m.term.mantissa
	q.Add(q.Lsh(q, 1), m.remainder.SetInt64(int64(rest)))
	f, _ := m.rounded.SetMantExp(m.rounded.SetPrec(0).SetInt(q), m.term.exponent-1).Float64()
	return f
}

// sumOver returns the sum of all rows, divided by a positive number.
func (m *moments) sumOver(divisor int64) float64 {
	switch positive, negative := m.counts[positiveInfiniteRows] > 0, m.counts[negativeInfiniteRows] > 0; {
	case m.counts[nanRows] > 0 || positive && negative:
		return math.NaN()
	case positive:
		return math.Inf(1)
	case negative:
		return math.Inf(-1)
	default:
		return m.quotient(&m.sums[sumOfX], m.y.setInt(divisor))
	}
}

// spread returns n Σab - Σa Σb, which is n (n - 1) times the covariance, in the place of Σab.
func (m *moments) spread(a, b, ab int) *exactNumber {
	z := &m.sums[ab]
	z.setProduct(z, m.x.setInt(m.rows())).add(m.term.setProduct(&m.sums[a], &m.sums[b]), -1)
	return z
}

// exactState is an aggregate over moments, which skips rows that have a NULL.
type exactState struct {
	sums int
	// arrays means that the argument is an array, whose elements count as rows.
	arrays bool
	value  func(m *moments) float64
}

func (e exactState) accumulator() accumulator {
	m := &moments{sums: make([]exactNumber, e.sums)}
	update := func(sign int64) func(*Context, []byte, []types.Value) ([]byte, error) {
		return func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			if hasNull(a) {
				return state, nil
			}
			m.load(state)
			if e.arrays {
				for v := range a[0].Elements() {
					m.count(v.Double(), v.Double(), sign) // a NULL holds 0
				}
			} else {
				m.count(a[0].Double(), a[len(a)-1].Double(), sign)
			}
			return m.append(state[:0]), nil
		}
	}
	return accumulator{add: update(1), retract: update(-1), value: func(_ *Context, state []byte) (types.Value, error) {
		m.load(state)
		return double(e.value(m))
	}}
}

func exactSum(arrays bool) accumulator {
	return exactState{sums: sumOfX + 1, arrays: arrays, value: func(m *moments) float64 { return m.sumOver(1) }}.accumulator()
}

func exactAverage() accumulator {
	return exactState{sums: sumOfX + 1, value: func(m *moments) float64 { return m.sumOver(max(m.rows(), 1)) }}.accumulator()
}

// exactVariance computes the sample variance, or its square root.
func exactVariance(root bool) accumulator {
	return exactState{sums: sumOfXX + 1, value: func(m *moments) float64 {
		n := m.rows()
		if n < 2 {
			return 0
		} else if n != m.counts[finiteRows] {
			return math.NaN()
		}
		spread := m.spread(sumOfX, sumOfX, sumOfXX)
		pairs := m.y.setProduct(m.x.setInt(n), m.term.setInt(n-1))
		if root {
			return m.rootOfQuotient(spread, pairs)
		}
		return m.quotient(spread, pairs)
	}}.accumulator()
}

func exactCorrelation() accumulator {
	return exactState{sums: sumOfXY + 1, value: func(m *moments) float64 {
		xy, xx, yy := m.spread(sumOfX, sumOfY, sumOfXY), m.spread(sumOfX, sumOfX, sumOfXX), m.spread(sumOfY, sumOfY, sumOfYY)
		if m.rows() != m.counts[finiteRows] || m.y.setProduct(xx, yy).mantissa.Sign() == 0 {
			return math.NaN()
		}
		return float64(xy.mantissa.Sign()) * m.rootOfQuotient(m.x.setProduct(xy, xy), &m.y)
	}}.accumulator()
}
