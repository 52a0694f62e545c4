package function

import (
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// TableValues counts the distinct values of a table's group, for COLLECT_LIST, HISTOGRAM, ATTR, MIN and MAX. A
// result needs only the lowest values by Compare, and the state holds just those. The others wait in the Overflow,
// and move up when rows are retracted:
//
//	state  [a ×2, b ×1, d ×1]      Overflow  {e ×1, k ×3, ...}
//
// A state is a byte that is 1 if the Overflow has values, and then the entries in order: each is a value and
// a word that counts it.
type TableValues struct {
	// Overflow belongs to the group whose state is passed. If it is nil, the state holds all values.
	Overflow Overflow
	// MaxBytes bounds a state that has an Overflow. A result that needs more fails.
	MaxBytes int

	t     *types.Type
	limit *int // the number of values that a result needs at most
	// descending reverses Compare, for MAX.
	descending bool
	entry      []byte
}

// Overflow counts encoded values outside a state.
type Overflow interface {
	// Count adds rows to a value's count, or subtracts them. A value without rows is removed.
	Count(value []byte, rows int64)
	// Lowest returns the first value by TableValues.Compare, which is valid until the next Count.
	Lowest() (value []byte, rows int64, found bool)
}

// Compare orders two encoded values.
func (s *TableValues) Compare(a, b []byte) int {
	x, _ := types.ReadValue(a)
	y, _ := types.ReadValue(b)
	if s.descending {
		x, y = y, x
	}
	return Compare(s.t, x, y)
}

// count adds a row with the value in s.entry if sign is 1, and retracts one if sign is -1.
func (s *TableValues) count(state []byte, sign int64) []byte {
	state = zeroFilled(state, 1)
	at, order := 1, 1
	for at < len(state) {
		_, entry, _ := cutEntry(state[at:], 8)
		order = s.Compare(s.entry, entry)
		if order <= 0 {
			break
		}
		at += len(entry)
	}
	switch end := at + len(s.entry); {
	case order == 0:
		rows := words(state[end:])
		rows.addInt(0, sign)
		if rows.int(0) == 0 {
			state = slices.Delete(state, at, end+8)
		}
	case order > 0 && state[0] == 1:
		s.Overflow.Count(s.entry, sign)
	case sign > 0:
		s.entry = binary.LittleEndian.AppendUint64(s.entry, 1)
		state = slices.Insert(state, at, s.entry...)
	}
	if s.Overflow == nil {
		return state
	}
	return s.balance(state)
}

// balance moves entries to or from the Overflow, until the state has as many of the lowest as fit.
func (s *TableValues) balance(state []byte) []byte {
	kept, rest := s.split(state)
	for state = state[:len(state)-len(rest)]; len(rest) > 0; state[0] = 1 {
		_, entry, after := cutEntry(rest, 8)
		s.Overflow.Count(entry[:len(entry)-8], lastWord(entry))
		rest = after
	}
	for ; state[0] == 1; kept++ {
		value, rows, found := s.Overflow.Lowest()
		if !found {
			state[0] = 0
		}
		if !found || !s.fits(kept, len(state)+len(value)+8) {
			break
		}
		at := len(state)
		state = binary.LittleEndian.AppendUint64(append(state, value...), uint64(rows))
		s.Overflow.Count(state[at:len(state)-8], -rows)
	}
	return state
}

// fits reports whether a state with a number of entries may have one more, which takes it to a size.
func (s *TableValues) fits(entries, size int) bool {
	return entries < *s.limit && (s.Overflow == nil || size <= s.MaxBytes)
}

// split returns the number of a state's entries that fit, and the entries after them.
func (s *TableValues) split(state []byte) (kept int, rest []byte) {
	for rest = state[min(1, len(state)):]; len(rest) > 0; kept++ {
		_, _, after := cutEntry(rest, 8)
		if !s.fits(kept, len(state)-len(after)) {
			break
		}
		rest = after
	}
	return kept, rest
}

// accumulator returns an aggregate that counts what encode appends for a row, unless that is nothing. result
// receives the lowest entries, and whether MaxBytes has kept out some that the limit allows.
func (s *TableValues) accumulator(
	encode func(dst []byte, a []types.Value) []byte, result func(c *Context, entries []byte, short bool) (types.Value, error),
) accumulator {
	update := func(sign int64) func(*Context, []byte, []types.Value) ([]byte, error) {
		return func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			s.entry = encode(s.entry[:0], a)
			if len(s.entry) == 0 {
				return state, nil
			}
			return s.count(state, sign), nil
		}
	}
	return accumulator{add: update(1), retract: update(-1), value: func(c *Context, state []byte) (types.Value, error) {
		state = zeroFilled(slices.Clip(state), 1)
		kept, rest := s.split(state)
		return result(c, state[1:len(state)-len(rest)], state[0] == 1 && kept < *s.limit)
	}}
}

// tableList counts structs of the columns to sort by and the value.
func tableList(b *binding) accumulator {
	var fields []types.Field
	for _, arg := range b.sortBy {
		fields = append(fields, types.Field{Type: arg.Type})
	}
	b.values = &TableValues{t: types.StructOf(append(fields, types.Field{Type: b.params[0]})...), limit: b.limit}
	return b.values.accumulator(func(dst []byte, a []types.Value) []byte {
		dst, start := types.BeginNested(dst)
		for i, field := range fields {
			dst = Canonical(dst, field.Type, a[1+i])
		}
		return types.EndNested(Canonical(dst, b.params[0], a[0]), start)
	}, func(c *Context, entries []byte, short bool) (types.Value, error) {
		out, room := c.Arena.Begin(), int64(*b.limit)
		for len(entries) > 0 {
			v, entry, after := cutEntry(entries, 8)
			for rows := lastWord(entry); rows > 0 && room > 0 && len(out) <= types.MaxValueBytes; rows, room = rows-1, room-1 {
				out = append(out, skipValues(v.Bytes, int64(len(fields)))...)
			}
			entries = after
		}
		if short && room > 0 {
			return fail(ErrTooLarge)
		}
		return c.keep(out)
	})
}

func tableHistogram(b *binding) accumulator {
	b.values = &TableValues{t: types.StringType, limit: new(maxHistogramKeys)}
	return b.values.accumulator(func(dst []byte, a []types.Value) []byte {
		if a[0].Null {
			return dst
		}
		return types.AppendValue(dst, a[0])
	}, func(c *Context, entries []byte, short bool) (types.Value, error) {
		if short {
			return fail(ErrTooLarge)
		}
		return countsAsMap(c, entries)
	})
}

// tableAttr needs two values to see that they differ.
func tableAttr(b *binding) accumulator {
	b.values = &TableValues{t: b.result, limit: new(2)}
	return b.values.accumulator(func(dst []byte, a []types.Value) []byte {
		return Canonical(dst, b.result, a[0])
	}, func(c *Context, entries []byte, short bool) (types.Value, error) {
		if short && len(entries) == 0 {
			return fail(ErrTooLarge)
		} else if _, _, others := cutEntry(entries, 8); short || len(others) > 0 {
			return null()
		}
		return firstValue(c, entries)
	})
}
