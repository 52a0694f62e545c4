package function

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Compare orders two values of type t, and returns -1, 0 or 1. NULL comes first, and NaN after
// all other numbers. -0.0 equals 0.0. Nested values are ordered part by part, maps in the order of their keys.
func Compare(t *types.Type, a, b types.Value) int {
	switch {
	case a.Null || b.Null:
		return cmp.Compare(types.BoolValue(b.Null).Int, types.BoolValue(a.Null).Int)
	case t.Kind == types.Double:
		return cmp.Compare(orderedBits(a), orderedBits(b))
	case !t.HoldsBytes():
		return cmp.Compare(a.Int, b.Int)
	case t.Kind == types.Decimal:
		if len(a.Bytes) <= 8 && len(b.Bytes) <= 8 {
			return cmp.Compare(types.SignExtend(a.Bytes), types.SignExtend(b.Bytes))
		}
		return types.Unscaled(new(big.Int), t, a).Cmp(types.Unscaled(new(big.Int), t, b))
	case !t.Nested():
		return bytes.Compare(a.Bytes, b.Bytes)
	}
	x, y := a.Bytes, b.Bytes
	if t.Kind == types.Map {
		return slices.CompareFunc(sortedEntries(t, a), sortedEntries(t, b), func(p, q [2]types.Value) int {
			return cmp.Or(Compare(t.Key, p[0], q[0]), Compare(t.Elem, p[1], q[1]))
		})
	}
	for i := 0; len(x) > 0 && len(y) > 0; i++ {
		a, x = types.ReadValue(x)
		b, y = types.ReadValue(y)
		if order := Compare(partType(t, i), a, b); order != 0 {
			return order
		}
	}
	return cmp.Compare(len(x), len(y))
}

// Equal reports whether two values of type t are the same. NULL equals NULL, and the order of a
// map's entries does not matter.
func Equal(t *types.Type, a, b types.Value) bool { return Compare(t, a, b) == 0 }

// Canonical appends the encoding of v (see types.AppendValue) in a form that is the same for all
// values that are Equal: maps are sorted by key, and there is one NaN and one zero.
func Canonical(dst []byte, t *types.Type, v types.Value) []byte {
	switch {
	case t.Kind != types.Double:
	case math.IsNaN(v.Double()):
		v = types.DoubleValue(math.NaN())
	case v.Double() == 0:
		v.Int = 0
	}
	if v.Null || !t.Nested() {
		return types.AppendValue(dst, v)
	}
	dst, start := types.BeginNested(dst)
	if t.Kind == types.Map {
		for _, e := range sortedEntries(t, v) {
			dst = Canonical(Canonical(dst, t.Key, e[0]), t.Elem, e[1])
		}
		return types.EndNested(dst, start)
	}
	for i, rest := 0, v.Bytes; len(rest) > 0; i++ {
		v, rest = types.ReadValue(rest)
		dst = Canonical(dst, partType(t, i), v)
	}
	return types.EndNested(dst, start)
}

func sortedEntries(t *types.Type, v types.Value) (entries [][2]types.Value) {
	for key, value := range v.Entries() {
		entries = append(entries, [2]types.Value{key, value})
	}
	slices.SortFunc(entries, func(a, b [2]types.Value) int { return Compare(t.Key, a[0], b[0]) })
	return entries
}

// partType returns the type of the encoded value at a position inside a nested value.
func partType(t *types.Type, i int) *types.Type {
	switch {
	case t.Kind == types.Struct && i < len(t.Fields):
		return t.Fields[i].Type
	case t.Kind == types.Struct:
		return types.NullType
	case t.Kind == types.Map && i%2 == 0:
		return t.Key
	default:
		return t.Elem
	}
}

// orderedBits maps a DOUBLE to an integer with the same order.
func orderedBits(v types.Value) int64 {
	switch {
	case math.IsNaN(v.Double()):
		return math.MaxInt64
	case v.Double() == 0:
		return 0
	case v.Int < 0:
		return v.Int ^ math.MaxInt64
	default:
		return v.Int
	}
}
