package sqlnaive

import (
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func (r row) call(c *syntax.Call) any {
	switch c.Name {
	case "EXPLODE", "ROW_NUMBER": // the query has computed these
		return r.columns[syntax.Format(c)]
	case "COUNT", "SUM", "AVG", "MIN", "MAX", "COLLECT_LIST", "COLLECT_SET", "EARLIEST_BY_OFFSET", "LATEST_BY_OFFSET",
		"STDDEV_SAMP", "STDDEV_SAMPLE", "CORRELATION", "HISTOGRAM", "ATTR":
		return aggregate(c, r)
	case "COALESCE", "IFNULL":
		return element(withoutNulls(r.values(c.Args)), int32(1))
	case "TRANSFORM", "FILTER":
		return r.collect(c.Name, r.eval(c.Args[0]), c.Args[1].(*syntax.Lambda))
	case "REDUCE":
		list, _ := r.eval(c.Args[0]).([]any)
		state := r.eval(c.Args[1])
		if state == nil {
			return nil
		}
		for _, v := range list {
			state = r.apply(c.Args[2].(*syntax.Lambda), state, v)
		}
		return state
	}
	return scalar(c.Name, each(c.Args, r.eval))
}

func (r row) apply(f *syntax.Lambda, args ...any) any {
	for i, arg := range args {
		r = r.with(f.Params[i], arg)
	}
	r.inLambda = true
	return r.eval(f.Body)
}

// collect is TRANSFORM of an array, or FILTER of an array or a map.
func (r row) collect(name string, collection any, f *syntax.Lambda) any {
	switch c := collection.(type) {
	case object:
		kept := maps.Clone(c)
		maps.DeleteFunc(kept, func(key string, v any) bool { return !isTrue(r.apply(f, key, v)) })
		return kept
	case []any:
		if name == "FILTER" {
			return keep(c, func(v any) bool { return isTrue(r.apply(f, v)) })
		}
		return each(c, func(v any) any { return r.apply(f, v) })
	}
	return nil
}

func withoutNulls(list []any) []any { return keep(list, func(v any) bool { return v != nil }) }

// distinct keeps the first of the elements that have the same identity.
func distinct[T any](list []T, identity func(T) string) []T {
	seen := map[string]int{}
	return keep(list, func(v T) bool { seen[identity(v)]++; return seen[identity(v)] == 1 })
}

// order compares two values that may be NULL.
func order(x, y any, o syntax.Order) int {
	switch {
	case x == nil && y == nil:
		return 0
	case x == nil && o.NullsFirst, y == nil && !o.NullsFirst:
		return -1
	case x == nil, y == nil:
		return 1
	case o.Descending:
		return compare(y, x)
	}
	return compare(x, y)
}

func sorted(list []any) []any {
	return slices.SortedStableFunc(slices.Values(list), func(x, y any) int { return order(x, y, syntax.Order{}) })
}

func lowest(list []any) any  { return element(sorted(withoutNulls(list)), int32(1)) }
func highest(list []any) any { return element(sorted(withoutNulls(list)), int32(-1)) }

func concat(list []any) string {
	return strings.Join(each(withoutNulls(list), func(v any) string { return v.(string) }), "")
}

// scalar calls a function. Most give NULL if an argument is NULL.
func scalar(name string, args []any) any {
	list, _ := args[0].([]any)
	switch {
	case name == "CONCAT":
		return concat(args)
	case name == "GREATEST":
		return highest(args)
	case name == "LEAST":
		return lowest(args)
	case name == "NULLIF" && holds("=", args[0], args[1]):
		return nil
	case name == "NULLIF", name == "AS_VALUE":
		return args[0]
	case name == "ARRAY_CONTAINS":
		return slices.Contains(list, args[1])
	case slices.Contains(args, nil):
		return nil
	case strings.HasPrefix(name, "ARRAY_"):
		return arrayFunction(name, list)
	}
	if s, ok := args[0].(string); ok {
		return stringFunction(name, s, args[1:])
	}
	return numberFunction(name, args[0])
}

func arrayFunction(name string, list []any) any {
	return map[string]any{
		"ARRAY_LENGTH": int32(len(list)), "ARRAY_MIN": lowest(list), "ARRAY_MAX": highest(list),
		"ARRAY_SORT": sorted(list), "ARRAY_DISTINCT": distinct(list, text),
	}[name]
}

func stringFunction(name, s string, args []any) any {
	switch name {
	case "LEN":
		return int32(len(utf16.Encode([]rune(s))))
	case "UCASE":
		return strings.ToUpper(s)
	case "TRIM":
		return strings.Trim(s, " ")
	case "REPLACE":
		return strings.ReplaceAll(s, args[0].(string), args[1].(string))
	case "SPLIT":
		return each(strings.Split(s, args[0].(string)), func(part string) any { return part })
	case "SUBSTRING":
		runes, start := []rune(s), int(args[0].(int32))-1
		if start < 0 {
			start = max(0, start+1+len(runes))
		}
		runes = runes[min(start, len(runes)):]
		return string(runes[:min(int(args[1].(int32)), len(runes))])
	}
	panic("the interpreter does not know " + name)
}

func numberFunction(name string, x any) any {
	f, isDouble := x.(float64)
	switch {
	case name == "ABS" && isDouble:
		return math.Abs(f)
	case name == "ABS":
		return arithmetic("*", x, int32(exact(x).Sign()))
	case name == "SIGN":
		return int32(exact(x).Sign())
	case name == "ROUND":
		return numberFunction("FLOOR", arithmetic("+", x, decimal{Rat: parseExact("0.5")}))
	case name == "FLOOR":
		whole := arithmetic("-", x, arithmetic("%", x, int32(1)))
		if compare(whole, x) > 0 {
			return arithmetic("-", whole, int32(1))
		}
		return whole
	}
	panic("the interpreter does not know " + name)
}
