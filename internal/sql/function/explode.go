package function

import (
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineTableFunctions(r *registry) {
	r.category = "Table functions"
	r.define("EXPLODE", "One row for each element. Several table functions in one SELECT advance together.").
		bound("array ARRAY<T> -> T", func(b *binding) (rowFunc, error) {
			b.result = b.params[0]
			return first, nil
		}).Kind = TableKind
	r.define("CUBE_EXPLODE", "One row for each way to replace some of the elements with NULL.").
		bound("array ARRAY<T> -> ARRAY<T>", func(b *binding) (rowFunc, error) {
			b.result = types.ArrayOf(b.result)
			return cube, nil
		}).Kind = TableKind
}

func cube(c *Context, a []types.Value) (types.Value, error) {
	present := 0
	for e := range a[0].Elements() {
		if !e.Null {
			present++
		}
	}
	// There are 2^present rows, and each element is in half of them.
	if present > 30 || int64(len(a[0].Bytes))<<present > 2*types.MaxValueBytes {
		return fail(ErrTooLarge)
	}
	out := c.Arena.Begin()
	for kept := 0; kept < 1<<present && len(out) <= types.MaxValueBytes; kept++ {
		var start int
		out, start = types.BeginNested(out)
		bit := present
		for e := range a[0].Elements() {
			if !e.Null {
				bit--
				if kept>>bit&1 == 0 {
					e = types.NullValue
				}
			}
			out = types.AppendValue(out, e)
		}
		out = types.EndNested(out, start)
	}
	return c.keep(out)
}
