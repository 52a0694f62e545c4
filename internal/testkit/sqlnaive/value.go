package sqlnaive

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A value is nil (NULL), a bool, an int32, an int64, a decimal, a float64, a string, a []any (ARRAY)
// or an object.

// object is a MAP with keys of type STRING, a STRUCT, or the columns of a row.
type object = map[string]any

// decimal is an exact number. Only a column or the result of a CAST knows its precision and scale.
type decimal struct {
	*big.Rat
	precision, scale int
}

// MarshalJSON implements json.Marshaler.
func (d decimal) MarshalJSON() ([]byte, error) { return []byte(d.FloatString(d.scale)), nil }

// failure is the panic of an expression that fails for a row.
type failure struct{}

// orNull returns the result of compute, or NULL if that fails.
func orNull(compute func() any) any {
	defer func() {
		if r := recover(); r != nil && r != (failure{}) {
			panic(r)
		}
	}()
	return compute()
}

func failIf(bad bool) {
	if bad {
		panic(failure{})
	}
}

func parseExact(text string) *big.Rat {
	r, ok := new(big.Rat).SetString(text)
	failIf(!ok)
	return r
}

// exact returns a number as a fraction. A DOUBLE counts as the digits that it prints as.
func exact(v any) *big.Rat {
	if d, ok := v.(decimal); ok {
		return d.Rat
	}
	return parseExact(fmt.Sprint(v))
}

func double(v any) float64 {
	f, ok := v.(float64)
	if !ok {
		f, _ = exact(v).Float64()
	}
	return f
}

func truncate(r *big.Rat) *big.Int { return new(big.Int).Quo(r.Num(), r.Denom()) }

// wholePart drops a number's fraction, and fails unless the rest fits a signed integer of that many bits.
func wholePart(r *big.Rat, bits int) int64 { return castToInteger(truncate(r).String(), bits) }

func powerOfTen(n int) *big.Rat { return parseExact(fmt.Sprint("1e", n)) }

// either reports whether one of two values is a T.
func either[T any](x, y any) bool {
	_, first := x.(T)
	_, second := y.(T)
	return first || second
}

// arithmetic applies an operator to two numbers, in the wider of their types.
func arithmetic(op string, x, y any) any {
	if either[float64](x, y) {
		p, q := double(x), double(y)
		return map[string]float64{"+": p + q, "-": p - q, "*": p * q, "/": p / q, "%": math.Mod(p, q)}[op]
	}
	p, q, r := exact(x), exact(y), new(big.Rat)
	failIf(q.Sign() == 0 && (op == "/" || op == "%"))
	switch op {
	case "+":
		r.Add(p, q)
	case "-":
		r.Sub(p, q)
	case "*":
		r.Mul(p, q)
	case "/":
		r.Quo(p, q)
	case "%":
		r.Sub(p, r.Mul(q, r.SetInt(truncate(r.Quo(p, q)))))
	}
	switch {
	case either[decimal](x, y):
		if op == "/" {
			scale := max(6, x.(decimal).scale+y.(decimal).precision+1)
			r = parseExact(r.FloatString(scale)) // halves go away from zero
		}
		return decimal{Rat: r}
	case either[int64](x, y):
		return wholePart(r, 64)
	}
	return int32(wholePart(r, 32))
}

// compare orders two values that are not NULL. NaN is the highest DOUBLE.
func compare(x, y any) int {
	switch {
	case either[string](x, y) || either[bool](x, y):
		return strings.Compare(fmt.Sprint(x), fmt.Sprint(y))
	case either[float64](x, y):
		return cmp.Compare(-double(y), -double(x))
	}
	return exact(x).Cmp(exact(y))
}

// holds applies a comparison operator.
func holds(op string, x, y any) bool {
	if x == nil || y == nil {
		return false
	}
	if either[float64](x, y) && (math.IsNaN(double(x)) || math.IsNaN(double(y))) {
		return op == "<>"
	}
	switch c := compare(x, y); {
	case c < 0:
		return op == "<" || op == "<=" || op == "<>"
	case c > 0:
		return op == ">" || op == ">=" || op == "<>"
	}
	return op == "=" || op == "<=" || op == ">="
}

func cast(v any, to *syntax.Type) any {
	if v == nil {
		return nil
	}
	switch to.Kind {
	case types.Int:
		return int32(castToInteger(v, 32))
	case types.BigInt:
		return castToInteger(v, 64)
	case types.Double:
		return double(v)
	case types.Decimal:
		r := parseExact(exact(v).FloatString(to.Scale)) // halves go away from zero
		failIf(new(big.Rat).Abs(r).Cmp(powerOfTen(to.Precision-to.Scale)) >= 0)
		return decimal{r, to.Precision, to.Scale}
	default:
		if d, ok := v.(decimal); ok {
			return d.FloatString(d.scale)
		}
		return fmt.Sprint(v)
	}
}

// castToInteger fails for a number outside the type's bounds.
func castToInteger(v any, bits int) int64 {
	switch v := v.(type) {
	case string:
		n, err := strconv.ParseInt(strings.TrimSpace(v), 10, bits)
		failIf(err != nil)
		return n
	case float64:
		return castToInteger(fmt.Sprintf("%.0f", math.Trunc(v)), bits)
	}
	return wholePart(exact(v), bits)
}

// text returns a value, or decoded JSON, in a form in which equal numbers look the same.
func text(v any) string {
	var parts []string
	switch v := v.(type) {
	case nil:
		return "NULL"
	case bool, string:
		return fmt.Sprintf("%#v", v)
	case []any:
		for _, element := range v {
			parts = append(parts, text(element))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case object:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, name+": "+text(v[name]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return text(strings.NewReplacer("+", "", "Inf", "Infinity").Replace(fmt.Sprint(v)))
		}
	}
	r := exact(v)
	digits, _ := r.FloatPrec()
	return r.FloatString(digits)
}

func decodeJSON(data []byte) (v any) {
	d := json.NewDecoder(strings.NewReader(string(data)))
	d.UseNumber()
	if data != nil && d.Decode(&v) != nil {
		return fmt.Sprintf("malformed JSON: %s", data)
	}
	return v
}

func encodeJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}
