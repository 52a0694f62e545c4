package function

import (
	"encoding/binary"
	"math"
	"math/big"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The states in this file have a fixed size. docs/format/sql-aggregate.md describes them.

const aggregateCategory = "Aggregates"

func defineSums(r *registry) {
	r.category = aggregateCategory
	r.define("COUNT", "The number of rows, for `COUNT(*)`, or of values that are not NULL.").aggregate("| value ANY -> BIGINT", bindCount)
	sum := r.define("SUM", "The sum, or 0 without values. INT widens to BIGINT and a DECIMAL gains 10 digits, unless that would change the schema of a sink. A sum that exceeds its type fails.")
	for _, t := range numberTypes {
		sum.aggregate("value "+t+" -> "+t, func(b *binding) (accumulator, error) {
			b.result = b.params[0]
			return bindSum(b, false), nil
		})
	}
	lists := r.define("SUM_LIST", "The sum of the elements of all arrays. INT widens as in SUM.")
	for _, t := range []string{"INT", "BIGINT", "DOUBLE"} {
		lists.aggregate("values ARRAY<"+t+"> -> "+t, func(b *binding) (accumulator, error) { return bindSum(b, true), nil })
	}
	r.define("AVG", "The mean, or 0 without values.").
		aggregate("value BIGINT -> DOUBLE", bindAverage).aggregate("value DOUBLE -> DOUBLE", bindAverage)
	r.define("STDDEV_SAMPLE", "The sample standard deviation.").aggregate("value DOUBLE -> DOUBLE", func(b *binding) (accumulator, error) {
		return bindVariance(b, true), nil
	})
	r.define("STDDEV_SAMP", "The same as STDDEV_SAMPLE.").aggregate("value DOUBLE -> DOUBLE", bindStddevSamp)
	r.define("CORRELATION", "Pearson's correlation coefficient of the rows in which neither value is NULL.").
		aggregate("x DOUBLE; y DOUBLE -> DOUBLE", bindCorrelation)
}

// words is a state of 8-byte, little-endian numbers.
type words []byte

func (w words) int(i int) int64           { return int64(binary.LittleEndian.Uint64(w[8*i:])) }
func (w words) float(i int) float64       { return math.Float64frombits(uint64(w.int(i))) }
func (w words) setInt(i int, n int64)     { binary.LittleEndian.PutUint64(w[8*i:], uint64(n)) }
func (w words) addInt(i int, n int64)     { w.setInt(i, w.int(i)+n) }
func (w words) addFloat(i int, f float64) { w.setInt(i, types.DoubleValue(w.float(i)+f).Int) }

// zeroFilled extends a state with zeros to at least a size.
func zeroFilled(state []byte, size int) []byte {
	if len(state) >= size {
		return state
	}
	filled := slices.Grow(state, size-len(state))[:size]
	clear(filled[len(state):])
	return filled
}

func hasNull(a []types.Value) bool {
	for i := range a {
		if a[i].Null {
			return true
		}
	}
	return false
}

// fixedState is an aggregate whose state starts as zeros, and which skips rows that have a NULL.
type fixedState struct {
	size int
	// update adds a row if sign is 1, and retracts it if sign is -1. A sum of doubles is never retracted,
	// because rounding cannot be undone: tables have the states of exact.go.
	update func(w words, a []types.Value, sign int64)
	merge  func(w, later words)
	value  func(c *Context, w words) (types.Value, error)
}

func (f fixedState) accumulator() accumulator {
	update := func(sign int64) func(*Context, []byte, []types.Value) ([]byte, error) {
		return func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			if hasNull(a) {
				return state, nil
			}
			state = zeroFilled(state, f.size)
			f.update(state, a, sign)
			return state, nil
		}
	}
	return accumulator{
		add: update(1), retract: update(-1),
		merge: func(_ *Context, state, later []byte) ([]byte, error) {
			if len(later) >= f.size {
				state = zeroFilled(state, f.size)
				f.merge(state, later)
			}
			return state, nil
		},
		value: func(c *Context, state []byte) (types.Value, error) {
			return f.value(c, zeroFilled(slices.Clip(state), f.size))
		},
	}
}

func bindCount(*binding) (accumulator, error) {
	return fixedState{
		size:   8,
		update: func(w words, _ []types.Value, sign int64) { w.addInt(0, sign) },
		merge:  func(w, later words) { w.addInt(0, later.int(0)) },
		value:  func(_ *Context, w words) (types.Value, error) { return integer(w.int(0)) },
	}.accumulator(), nil
}

// bindSum sums numbers, or the elements of arrays of them.
func bindSum(b *binding, arrays bool) accumulator {
	switch {
	case isInteger(b.result):
		return summingIntegers(b.result, arrays)
	case b.result.Kind == types.Decimal:
		return summingDecimals(b.params[0], b.result).accumulator()
	case b.overTable:
		return exactSum(arrays)
	}
	return summingDoubles(arrays).accumulator()
}

func summingDoubles(arrays bool) fixedState {
	f := fixedState{
		size:   8,
		update: func(w words, a []types.Value, sign int64) { w.addFloat(0, float64(sign)*a[0].Double()) },
		merge:  func(w, later words) { w.addFloat(0, later.float(0)) },
		value:  func(_ *Context, w words) (types.Value, error) { return integer(w.int(0)) },
	}
	if arrays {
		f.update = func(w words, a []types.Value, sign int64) {
			for e := range a[0].Elements() {
				w.addFloat(0, float64(sign)*e.Double()) // a NULL holds 0
			}
		}
	}
	return f
}

// summingDecimals keeps the exact sum, with room for 2^64 rows, so that a sum that has exceeded
// its type is right again once rows are retracted.
func summingDecimals(t, result *types.Type) fixedState {
	return fixedState{
		size: t.Precision/2 + 9,
		update: func(w words, a []types.Value, sign int64) {
			var buf [8]byte
			if t.HoldsBytes() {
				addBigEndian(w, a[0].Bytes, sign)
			} else {
				addBigEndian(w, binary.BigEndian.AppendUint64(buf[:0], uint64(a[0].Int)), sign)
			}
		},
		merge: func(w, later words) { addBigEndian(w, later, 1) },
		value: func(c *Context, w words) (types.Value, error) {
			for len(w) > 8 && int8(w[0]) == int8(w[1])>>7 { // a byte that only repeats the sign
				w = w[1:]
			}
			if len(w) == 8 {
				return smallDecimal(c, result, types.SignExtend(w))
			}
			return types.DecimalValue(c.Arena, result, twos.Set(new(big.Int), w), t.Scale, types.Exact)
		},
	}
}

// addBigEndian adds sign * n to sum. Both are big-endian, signed integers.
func addBigEndian(sum, n []byte, sign int64) {
	var carry, extension int64
	if len(n) > 0 && n[0] >= 0x80 {
		extension = 0xff
	}
	for i := 1; i <= len(sum); i++ {
		digit := extension
		if i <= len(n) {
			digit = int64(n[len(n)-i])
		}
		carry += int64(sum[len(sum)-i]) + sign*digit
		sum[len(sum)-i], carry = byte(carry), carry>>8
	}
}

func bindAverage(b *binding) (accumulator, error) {
	const count, sum = 0, 1
	if isInteger(b.params[0]) {
		return averagingIntegers(), nil
	} else if b.overTable {
		return exactAverage(), nil
	}
	return fixedState{
		size: 16,
		update: func(w words, a []types.Value, sign int64) {
			w.addInt(count, sign)
			w.addFloat(sum, float64(sign)*a[0].Double())
		},
		merge: func(w, later words) {
			w.addInt(count, later.int(count))
			w.addFloat(sum, later.float(sum))
		},
		value: func(_ *Context, w words) (types.Value, error) {
			return double(w.float(sum) / float64(max(w.int(count), 1)))
		},
	}.accumulator(), nil
}

// bindVariance uses the updates of Youngs and Cramer, which do not subtract large sums of squares.
// root selects the standard deviation.
func bindVariance(b *binding, root bool) accumulator {
	if b.overTable {
		return exactVariance(root)
	}
	const count, sum, squares = 0, 1, 2 // squares sums the squared distances from the mean
	f := fixedState{
		size: 24,
		update: func(w words, a []types.Value, _ int64) {
			x, n := a[0].Double(), float64(w.int(count))
			if n > 0 {
				distance := x*(n+1) - (w.float(sum) + x)
				w.addFloat(squares, distance*distance/(n*(n+1)))
			}
			w.addInt(count, 1)
			w.addFloat(sum, x)
		},
		merge: func(w, later words) {
			if m, n := float64(w.int(count)), float64(later.int(count)); m > 0 && n > 0 {
				distance := w.float(sum)/m - later.float(sum)/n
				w.addFloat(squares, distance*distance*m*n/(m+n))
			}
			w.addInt(count, later.int(count))
			w.addFloat(sum, later.float(sum))
			w.addFloat(squares, later.float(squares))
		},
		value: func(_ *Context, w words) (types.Value, error) {
			if w.int(count) < 2 {
				return double(0)
			}
			variance := max(w.float(squares), 0) / float64(w.int(count)-1)
			if root {
				return double(math.Sqrt(variance))
			}
			return double(variance)
		},
	}
	return f.accumulator()
}

// bindStddevSamp binds the standard deviation, which with Context.Legacy is the variance. Both have the same state.
func bindStddevSamp(b *binding) (accumulator, error) {
	f := bindVariance(b, true)
	deviation, variance := f.value, bindVariance(b, false).value
	f.value = func(c *Context, state []byte) (types.Value, error) {
		if c.Legacy {
			return variance(c, state)
		}
		return deviation(c, state)
	}
	return f, nil
}
