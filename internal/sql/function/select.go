package function

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineSelectors(r *registry) {
	r.category = aggregateCategory
	r.define("MAX", "The highest value that is not NULL.").aggregate("value T -> T", bindBest(1))
	r.define("MIN", "The lowest value that is not NULL.").aggregate("value T -> T", bindBest(-1))
	r.define("TOPK", "The k highest values, highest first. With other columns, structs with the fields `sort_col`, `col0`, `col1` and so on.").
		aggregate("value T; k INT -> ARRAY<T>", bindTop(false)).
		aggregate("value T; others ANY...; k INT -> ARRAY<STRUCT>", bindTop(false))
	r.define("TOPKDISTINCT", "The k highest distinct values, highest first.").aggregate("value T; k INT -> ARRAY<T>", bindTop(true))
	for _, which := range []string{"earliest", "latest"} {
		bind := bindByOffset(which == "latest")
		r.define(strings.ToUpper(which)+"_BY_OFFSET",
			"The "+which+" value, or n values, in the order of arrival. NULLs are skipped unless ignore_nulls is false.").
			aggregate("value T | ignore_nulls BOOLEAN -> T", bind).aggregate("value T; n INT | ignore_nulls BOOLEAN -> ARRAY<T>", bind)
	}
}

// setting returns an argument that must be a constant of at least a given value.
func (b *binding) setting(arg int, lowest int64) (int64, error) {
	v := b.args[arg].Const
	if v == nil || v.Null {
		return 0, fmt.Errorf("argument %d of %s must be a literal that is not NULL", arg+1, b.name)
	}
	if v.Int < lowest {
		return 0, fmt.Errorf("argument %d of %s must be at least %d", arg+1, b.name, lowest)
	}
	return v.Int, nil
}

// bindBest binds MAX with the direction 1, and MIN with -1. The state is one word for a number,
// and otherwise the encoded value.
func bindBest(direction int) func(*binding) (accumulator, error) {
	return func(b *binding) (accumulator, error) {
		t, isNumber := b.result, !b.result.HoldsBytes()
		read := func(state []byte) types.Value {
			if isNumber && len(state) >= 8 {
				return types.Value{Int: words(state).int(0)}
			}
			v, _ := types.ReadValue(state)
			return v
		}
		offer := func(state []byte, v types.Value) ([]byte, error) {
			switch {
			case v.Null || len(state) > 0 && Compare(t, v, read(state)) != direction:
				return state, nil
			case isNumber:
				return binary.LittleEndian.AppendUint64(state[:0], uint64(v.Int)), nil
			default:
				return types.AppendValue(state[:0], v), nil
			}
		}
		return accumulator{
			add:   func(_ *Context, state []byte, a []types.Value) ([]byte, error) { return offer(state, a[0]) },
			merge: func(_ *Context, state, later []byte) ([]byte, error) { return offer(state, read(later)) },
			value: func(c *Context, state []byte) (types.Value, error) {
				if isNumber {
					return read(state), nil
				}
				return firstValue(c, state)
			},
		}, b.needsOrder(t)
	}
}

// ranking is a list that is kept in an order, and cut to a length. Adding a row is merging a
// list of one entry.
type ranking struct {
	length int64
	extra  int // the bytes after the value of each entry
	// order is negative if entry x comes before entry y. On a tie the earlier one comes first.
	order     func(x, y []byte) int
	distinct  bool // ties are dropped
	keepsLast bool // the list is cut at its start

	merged []byte
}

// insert merges entries, which are in order, into a state.
func (k *ranking) insert(state, entries []byte) ([]byte, error) {
	merged, count := zeroFilled(k.merged[:0], listHeader), int64(0)
	for earlier := listEntries(state); len(earlier)+len(entries) > 0 && (k.keepsLast || count < k.length); count++ {
		_, x, afterX := cutEntry(earlier, k.extra)
		_, y, afterY := cutEntry(entries, k.extra)
		order := len(y) - len(x) // decides if a side is empty
		if len(x) > 0 && len(y) > 0 {
			order = k.order(x, y)
		}
		if order <= 0 {
			merged, earlier = append(merged, x...), afterX
		} else {
			merged = append(merged, y...)
		}
		if order > 0 || order == 0 && k.distinct {
			entries = afterY
		}
	}
	k.merged = merged
	kept := listEntries(merged)
	for ; count > k.length; count-- {
		_, _, kept = cutEntry(kept, k.extra)
	}
	merged = slices.Delete(merged, listHeader, len(merged)-len(kept))
	if len(merged) > types.MaxValueBytes {
		return state, ErrTooLarge
	}
	words(merged).setInt(0, count)
	return append(state[:0], merged...), nil
}

func (k *ranking) merge(_ *Context, state, later []byte) ([]byte, error) {
	return k.insert(state, listEntries(later))
}

func bindTop(distinct bool) func(*binding) (accumulator, error) {
	return func(b *binding) (accumulator, error) {
		t, columns := b.params[0], len(b.args)-1
		if columns > 1 {
			fields := []types.Field{{Name: "sort_col", Type: t}}
			for i, other := range b.params[1:columns] {
				fields = append(fields, types.Field{Name: "col" + strconv.Itoa(i), Type: other})
			}
			b.result = types.ArrayOf(types.StructOf(fields...))
		}
		length, err := b.setting(columns, 1)
		if err != nil {
			return accumulator{}, err
		}
		key := func(entry []byte) types.Value {
			v, _ := types.ReadValue(entry)
			if columns > 1 {
				return v.Element(0)
			}
			return v
		}
		k := &ranking{length: length, distinct: distinct, order: func(x, y []byte) int { return Compare(t, key(y), key(x)) }}
		var entry []byte
		return accumulator{merge: k.merge, value: listValue, add: func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			switch {
			case a[0].Null:
				return state, nil
			case columns > 1:
				entry = appendStruct(entry[:0], a[:columns])
			default:
				entry = types.AppendValue(entry[:0], a[0])
			}
			return k.insert(state, entry)
		}}, b.needsOrder(t)
	}
}

// bindByOffset keeps a list of values, each followed by a word with its Context.Sequence.
func bindByOffset(latest bool) func(*binding) (accumulator, error) {
	return func(b *binding) (_ accumulator, err error) {
		k := &ranking{length: 1, extra: 8, keepsLast: latest, order: func(x, y []byte) int { return cmp.Compare(lastWord(x), lastWord(y)) }}
		ignoreNulls, many := int64(1), false
		for i := 1; i < len(b.args) && err == nil; i++ {
			if b.params[i].Kind == types.Boolean {
				ignoreNulls, err = b.setting(i, 0)
			} else {
				k.length, err = b.setting(i, 1)
				many = true
			}
		}
		var entry []byte
		add := func(c *Context, state []byte, a []types.Value) ([]byte, error) {
			full := listCount(state) >= k.length
			if a[0].Null && ignoreNulls != 0 || full && !latest {
				return state, nil
			}
			entry = binary.LittleEndian.AppendUint64(types.AppendValue(entry[:0], a[0]), uint64(c.Sequence))
			if full {
				_, oldest, _ := cutEntry(listEntries(state), 8)
				if len(state)-len(oldest)+len(entry) > types.MaxValueBytes {
					return state, ErrTooLarge
				}
				state = listDelete(state, 0, len(oldest))
			}
			return listAppend(state, entry)
		}
		return accumulator{add: add, merge: k.merge, value: func(c *Context, state []byte) (types.Value, error) {
			if !many {
				return firstValue(c, listEntries(state))
			}
			out := c.Arena.Begin()
			for rest := listEntries(state); len(rest) > 0; {
				v, _, after := cutEntry(rest, 8)
				out, rest = types.AppendValue(out, v), after
			}
			return c.keep(out)
		}}, err
	}
}
