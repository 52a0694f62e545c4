package function

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// widePrefix starts the stored names of the sums whose result is wider than their argument.
const widePrefix = "WIDE "

// sumDigits is the number of digits that a wide sum adds to a DECIMAL: room for 10^10 of its largest values.
const sumDigits = 10

func defineWideSums(r *registry) {
	r.category = operatorCategory // only the planner uses these names
	r.define(widePrefix+"SUM", "").
		aggregate("value INT -> BIGINT", func(b *binding) (accumulator, error) { return bindSum(b, false), nil }).
		aggregate("value DECIMAL -> DECIMAL", func(b *binding) (accumulator, error) {
			b.result = sumType(b.params[0])
			return bindSum(b, false), nil
		})
	r.define(widePrefix+"SUM_LIST", "").
		aggregate("values ARRAY<INT> -> BIGINT", func(b *binding) (accumulator, error) { return bindSum(b, true), nil })
}

// sumType returns the type of a wide sum of a DECIMAL.
func sumType(t *types.Type) *types.Type {
	return types.DecimalOf(min(t.Precision+sumDigits, types.MaxPrecision), t.Scale)
}

// WideName returns the name under which an aggregate's call has a wider result than its argument, if there is one.
func WideName(name string, args []Arg) (_ string, ok bool) {
	if len(args) == 1 {
		t := args[0].Type
		ok = name == "SUM" && (t.Kind == types.Int || t.Kind == types.Decimal) ||
			name == "SUM_LIST" && t.Kind == types.Array && t.Elem.Kind == types.Int
	}
	return widePrefix + name, ok
}

// WrittenName reverses WideName, RetractingName and PostgresName, and returns any other name unchanged.
func WrittenName(name string) string {
	for _, prefix := range []string{widePrefix, retractingPrefix, postgresPrefix} {
		name = strings.TrimPrefix(name, prefix)
	}
	return name
}

// summand returns the type of the numbers that a sum's argument holds.
func summand(t *types.Type) *types.Type {
	if t.Kind == types.Array {
		return t.Elem
	}
	return t
}

// integerSum is the position, in a state of words, of an exact sum: low + carries × 2^64. The state ends with
// the word low if carries is 0. So a sum that has exceeded its type is right again once it is back in range.
type integerSum int

func (s integerSum) read(w words) (low, carries int64) {
	if len(w) > 8*int(s) {
		low = w.int(int(s))
	}
	if len(w) > 8*int(s+1) {
		carries = w.int(int(s + 1))
	}
	return low, carries
}

// add adds sign * n. The state has the word low.
func (s integerSum) add(c *Context, w words, n, sign int64) words {
	low := w.int(int(s))
	next := low + sign*n
	w.setInt(int(s), next)
	if direction := sign * (n>>63 | 1); direction > 0 && next < low || direction < 0 && next > low {
		return s.carry(c, w, direction)
	}
	return w
}

func (s integerSum) carry(c *Context, w words, n int64) words {
	if c.Legacy {
		c.warnOfOverflow()
		return w
	}
	at := int(s + 1)
	w = zeroFilled(w, 8*(at+1))
	w.addInt(at, n)
	if w.int(at) == 0 {
		return w[:8*at]
	}
	return w
}

// accumulator sums integers, or the elements of arrays of them. A word before the sum counts the rows.
func (s integerSum) accumulator(arrays bool, value func(c *Context, state []byte) (types.Value, error)) accumulator {
	begin := func(state []byte, rows int64) words {
		w := words(zeroFilled(state, 8*int(s+1)))
		if s > 0 {
			w.addInt(0, rows)
		}
		return w
	}
	update := func(sign int64) func(*Context, []byte, []types.Value) ([]byte, error) {
		return func(c *Context, state []byte, a []types.Value) ([]byte, error) {
			if a[0].Null {
				return state, nil
			}
			w := begin(state, sign)
			if !arrays {
				return s.add(c, w, a[0].Int, sign), nil
			}
			for rest := a[0].Bytes; len(rest) > 0; {
				var element types.Value
				element, rest = types.ReadValue(rest)
				w = s.add(c, w, element.Int, sign) // a NULL holds 0
			}
			return w, nil
		}
	}
	return accumulator{add: update(1), retract: update(-1), value: value, merge: func(c *Context, state, later []byte) ([]byte, error) {
		if len(later) == 0 {
			return state, nil
		}
		low, carries := s.read(later)
		w := s.add(c, begin(state, words(later).int(0)), low, 1)
		if carries != 0 {
			w = s.carry(c, w, carries)
		}
		return w, nil
	}}
}

func summingIntegers(result *types.Type, arrays bool) accumulator {
	const sum integerSum = 0
	return sum.accumulator(arrays, func(c *Context, state []byte) (types.Value, error) {
		low, carries := sum.read(state)
		return c.integerOf(result, low, carries == 0)
	})
}

func averagingIntegers() accumulator {
	const sum integerSum = 1
	return sum.accumulator(false, func(_ *Context, state []byte) (types.Value, error) {
		if len(state) == 0 {
			return double(0)
		}
		low, carries := sum.read(state)
		return double((float64(carries)*(1<<64) + float64(low)) / float64(max(words(state).int(0), 1)))
	})
}
