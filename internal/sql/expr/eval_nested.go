package expr

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

type field struct {
	operands
	index int
}

func (e *field) eval(f *frame, rows []int) *types.Vector {
	x, out := e.args[0].eval(f, rows), e.reset(f)
	for _, row := range rows {
		out.Set(row, x.At(row).Element(e.index)) // NULL has no elements
	}
	return out
}

type subscript struct{ operands }

func (e *subscript) eval(f *frame, rows []int) *types.Vector {
	args, out := e.evalAll(f, rows), e.reset(f)
	for _, row := range rows {
		if x, index := args[0].At(row), args[1].At(row); args[0].Type.Kind == types.Map {
			out.Set(row, valueAt(x, args[0].Type.Key, index))
		} else {
			out.Set(row, elementAt(x, index.Int))
		}
	}
	return out
}

// elementAt counts from 1, or from the end if position is negative.
func elementAt(array types.Value, position int64) types.Value {
	if position < 0 {
		position += int64(array.Len()) + 1
	}
	if position < 1 || position > int64(len(array.Bytes)) {
		return types.NullValue
	}
	return array.Element(int(position - 1))
}

func valueAt(m types.Value, keyType *types.Type, key types.Value) types.Value {
	for rest := m.Bytes; len(rest) > 0; {
		var k, v types.Value
		k, rest = types.ReadValue(rest)
		v, rest = types.ReadValue(rest)
		if function.Equal(keyType, k, key) {
			return v
		}
	}
	return types.NullValue
}

// build is a constructor. Of a map's entries with the same key, the last one stays.
type build struct {
	operands
	keys keyList
}

func (e *build) eval(f *frame, rows []int) *types.Vector {
	args, out := e.evalAll(f, rows), e.reset(f)
	for _, row := range rows {
		var repeated []bool
		if e.t.Kind == types.Map {
			e.keys.values = e.keys.values[:0]
			for i := 0; i < len(args); i += 2 {
				e.keys.values = append(e.keys.values, args[i].At(row))
			}
			repeated = e.keys.repeatedLater(e.t.Key)
		}
		b := f.context.Arena.Begin()
		for i := 0; i < len(args) && len(b) <= types.MaxValueBytes; i++ {
			if repeated == nil || !repeated[i/2] {
				b = types.AppendValue(b, args[i].At(row))
			}
		}
		out.Set(row, f.keep(row, b, nil))
	}
	return out
}

// keyList finds equal keys among those of one map, and reuses its memory.
type keyList struct {
	values   []types.Value
	order    []int
	repeated []bool
}

// repeatedLater says for each key whether an equal one follows it.
func (k *keyList) repeatedLater(t *types.Type) []bool {
	k.order, k.repeated = k.order[:0], k.repeated[:0]
	for i := range k.values {
		k.order, k.repeated = append(k.order, i), append(k.repeated, false)
	}
	slices.SortStableFunc(k.order, func(a, b int) int { return function.Compare(t, k.values[a], k.values[b]) })
	for i := 1; i < len(k.order); i++ {
		k.repeated[k.order[i-1]] = function.Equal(t, k.values[k.order[i-1]], k.values[k.order[i]])
	}
	return k.repeated
}
