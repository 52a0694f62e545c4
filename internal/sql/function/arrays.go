package function

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

const collectionCategory = "Arrays and maps"

func defineArrays(r *registry) {
	r.category = collectionCategory
	r.define("ARRAY_LENGTH", "The number of elements.").
		row("array ARRAY<T> -> INT", func(_ *Context, a []types.Value) (types.Value, error) { return integer(int64(a[0].Len())) })
	r.define("ARRAY_CONCAT", "The elements of both arrays. NULL only if both are NULL.").
		row("left ARRAY<T>; right ARRAY<T> -> ARRAY<T>", func(c *Context, a []types.Value) (types.Value, error) {
			if a[0].Null && a[1].Null {
				return null()
			}
			return concat(c, a)
		}).takingNull()
	r.define("ARRAY_CONTAINS", "Whether an element equals the value.").
		bound("array ARRAY<T>; value T -> BOOLEAN", bindArrayContains).takingNull()
	r.define("ARRAY_REMOVE", "The array without the elements that equal the value.").
		bound("array ARRAY<T>; value T -> ARRAY<T>", bindArrayRemove).takingNull()
	r.define("ARRAY_JOIN", "The elements as one text, with a delimiter between them, by default a comma.").
		bound("array ARRAY<T> | delimiter STRING -> STRING", bindArrayJoin).takingNull()
	r.define("ARRAY_MAX", "The highest element that is not NULL.").bound("array ARRAY<T> -> T", bindArrayExtreme(1))
	r.define("ARRAY_MIN", "The lowest element that is not NULL.").bound("array ARRAY<T> -> T", bindArrayExtreme(-1))
	r.define("ARRAY_SORT", "Sorts in the direction 'ASC' (the default) or 'DESC', with NULLs last.").
		bound("array ARRAY<T> | direction STRING -> ARRAY<T>", bindArraySort)
	r.define("SLICE", "The elements from one position to another, both included. Positions count from 1, or from the end if negative.").
		row("array ARRAY<T>; from INT; to INT -> ARRAY<T>", slice).takingNull()
	r.define("GENERATE_SERIES", "The numbers from start to end, both included. The default step is 1 or -1.").
		row("start INT; end INT | step INT -> ARRAY<INT>", generateSeries).
		row("start BIGINT; end BIGINT | step INT -> ARRAY<BIGINT>", generateSeries)
	lambda := func(name, description, array, entries string) {
		r.define(name, description).add(array, Signature{}).add(entries, Signature{}).Lambda = true
	}
	lambda("FILTER", "The elements or entries for which the lambda is true.",
		"array ARRAY<T>; keep (T) => BOOLEAN -> ARRAY<T>", "map MAP<K, V>; keep (K, V) => BOOLEAN -> MAP<K, V>")
	lambda("REDUCE", "Starts with a state, and replaces it with the lambda's result for each element or entry.",
		"array ARRAY<T>; state S; next (S, T) => S -> S", "map MAP<K, V>; state S; next (S, K, V) => S -> S")
	lambda("TRANSFORM", "Replaces each element, or each key and value, with a lambda's result.",
		"array ARRAY<T>; element (T) => U -> ARRAY<U>", "map MAP<K, V>; key (K, V) => T; value (K, V) => U -> MAP<T, U>")
}

// matcher compares many values with one, each in a time that depends only on its own size.
type matcher struct {
	t            *types.Type
	wanted, seen []byte
}

func (m *matcher) want(v types.Value) { m.wanted = Canonical(m.wanted[:0], m.t, v) }

func (m *matcher) matches(v types.Value) bool {
	m.seen = Canonical(m.seen[:0], m.t, v)
	return slices.Equal(m.seen, m.wanted)
}

func bindArrayContains(b *binding) (rowFunc, error) {
	m := matcher{t: b.params[1]}
	return func(_ *Context, a []types.Value) (types.Value, error) {
		m.want(a[1])
		for e := range a[0].Elements() {
			if m.matches(e) {
				return boolean(true)
			}
		}
		return boolean(false)
	}, nil
}

func bindArrayRemove(b *binding) (rowFunc, error) {
	m := matcher{t: b.params[1]}
	return func(c *Context, a []types.Value) (types.Value, error) {
		if a[0].Null {
			return null()
		}
		m.want(a[1])
		out := c.Arena.Begin()
		for e := range a[0].Elements() {
			if !m.matches(e) {
				out = types.AppendValue(out, e)
			}
		}
		return c.keep(out)
	}, nil
}

func bindArrayJoin(b *binding) (rowFunc, error) {
	t, comma := b.params[0].Elem, []byte(",")
	return func(c *Context, a []types.Value) (types.Value, error) {
		if a[0].Null {
			return null()
		}
		out, delimiter := c.Arena.Begin(), comma
		if len(a) == 2 {
			delimiter = a[1].Bytes
		}
		var before []byte
		for e := range a[0].Elements() {
			if len(out)+len(before) > types.MaxValueBytes {
				return fail(ErrTooLarge)
			}
			out, before = appendText(append(out, before...), t, e), delimiter
		}
		return c.keep(out)
	}, nil
}

// needsOrder refuses the types whose values users cannot order.
func (b *binding) needsOrder(t *types.Type) error {
	if t.Nested() {
		return fmt.Errorf("%s cannot order values of type %s; pass numbers, texts or times", b.name, t)
	}
	return nil
}

func bindArrayExtreme(direction int) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		return func(_ *Context, a []types.Value) (types.Value, error) {
			best := types.NullValue
			for e := range a[0].Elements() {
				best = extreme(b.result, direction, []types.Value{best, e})
			}
			return best, nil
		}, b.needsOrder(b.result)
	}
}

func bindArraySort(b *binding) (rowFunc, error) {
	t := b.result.Elem
	var offsets []int32 // of the elements, which take less memory than their values
	return func(c *Context, a []types.Value) (types.Value, error) {
		direction := 1
		if len(a) == 2 && (isWord(a[1], "DESC") || isWord(a[1], "DESCENDING")) {
			direction = -1
		} else if len(a) == 2 && !isWord(a[1], "ASC") && !isWord(a[1], "ASCENDING") {
			return null()
		}
		array := a[0].Bytes
		offsets = offsets[:0]
		for rest := array; len(rest) > 0; _, rest = types.ReadValue(rest) {
			offsets = append(offsets, int32(len(array)-len(rest)))
		}
		slices.SortFunc(offsets, func(i, j int32) int {
			x, _ := types.ReadValue(array[i:])
			y, _ := types.ReadValue(array[j:])
			if x.Null || y.Null {
				return Compare(t, y, x)
			}
			return direction * Compare(t, x, y)
		})
		out := c.Arena.Begin()
		for _, i := range offsets {
			e, _ := types.ReadValue(array[i:])
			out = types.AppendValue(out, e)
		}
		return c.keep(out)
	}, b.needsOrder(t)
}

// skipValues returns the bytes after the first n encoded values.
func skipValues(b []byte, n int64) []byte {
	for ; n > 0 && len(b) > 0; n-- {
		_, b = types.ReadValue(b)
	}
	return b
}

func slice(_ *Context, a []types.Value) (types.Value, error) {
	length := int64(a[0].Len())
	bounds := [...]int64{1, length}
	for i, v := range a[1:] {
		if v.Int < 0 {
			bounds[i] = length + v.Int + 1
		} else if !v.Null {
			bounds[i] = v.Int
		}
	}
	skip, end := bounds[0]-1, bounds[1]
	if a[0].Null || skip < 0 || skip > end || end > length {
		return null()
	}
	rest := skipValues(a[0].Bytes, skip)
	return borrow(rest[:len(rest)-len(skipValues(rest, end-skip))])
}

var errSeriesStep = errors.New("the step must not be 0, and must lead from the start towards the end")

func generateSeries(c *Context, a []types.Value) (types.Value, error) {
	start, end, step, distance := a[0].Int, a[1].Int, int64(1), uint64(a[1].Int-a[0].Int)
	if end < start {
		step, distance = -1, -distance
	}
	if len(a) == 3 {
		if a[2].Int == 0 || a[2].Int*step < 0 && start != end {
			return fail(errSeriesStep)
		}
		step = a[2].Int
	}
	steps := distance / magnitude(step)
	if steps > types.MaxValueBytes/2 {
		return fail(ErrTooLarge)
	}
	out := c.Arena.Begin()
	for i := int64(0); i <= int64(steps) && len(out) <= types.MaxValueBytes; i++ {
		out = types.AppendValue(out, types.Value{Int: start + i*step})
	}
	return c.keep(out)
}

func defineArraySets(r *registry) {
	r.category = collectionCategory
	const two = "left ARRAY<T>; right ARRAY<T> -> ARRAY<T>"
	r.define("ARRAY_DISTINCT", "The distinct elements, in the order of their first occurrence.").bound("array ARRAY<T> -> ARRAY<T>", bindUnion)
	r.define("ARRAY_UNION", "The distinct elements of both arrays.").bound(two, bindUnion)
	r.define("ARRAY_INTERSECT", "The distinct elements of the left array that are also in the right one.").bound(two, bindMembership(true))
	r.define("ARRAY_EXCEPT", "The distinct elements of the left array that are not in the right one.").bound(two, bindMembership(false))
}

func bindUnion(b *binding) (rowFunc, error) {
	var seen valueSet
	return func(c *Context, a []types.Value) (types.Value, error) {
		seen.reset(b.result.Elem)
		out := c.Arena.Begin()
		for _, array := range a {
			for e := range array.Elements() {
				if _, added := seen.add(e); added && len(out) <= types.MaxValueBytes {
					out = types.AppendValue(out, e)
				}
			}
		}
		return c.keep(out)
	}, nil
}

func bindMembership(inRight bool) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		var seen, right valueSet
		return func(c *Context, a []types.Value) (types.Value, error) {
			seen.reset(b.result.Elem)
			right.reset(b.result.Elem)
			for e := range a[1].Elements() {
				right.add(e)
			}
			out := c.Arena.Begin()
			for e := range a[0].Elements() {
				if _, added := seen.add(e); added && right.contains(e) == inRight {
					out = types.AppendValue(out, e)
				}
			}
			return c.keep(out)
		}, nil
	}
}
