package function

import "github.com/polylog-mq/polylog/internal/sql/types"

// retractingPrefix starts the stored names of MIN and MAX over rows that change. The plain names keep their
// one-value states, which stored queries over a table's final rows have.
const retractingPrefix = "RETRACTING "

func defineTableExtremes(r *registry) {
	r.category = operatorCategory // only the planner uses these names
	r.define(retractingPrefix+"MIN", "").aggregate("value T -> T", bindTableExtreme(false))
	r.define(retractingPrefix+"MAX", "").aggregate("value T -> T", bindTableExtreme(true))
}

// RetractingName returns the name under which an aggregate can retract rows, if it has such a second form.
func RetractingName(name string) (_ string, ok bool) {
	return retractingPrefix + name, table()[retractingPrefix+name] != nil
}

// bindTableExtreme keeps the best value in the state, and leaves the others to the Overflow.
func bindTableExtreme(highest bool) func(*binding) (accumulator, error) {
	return func(b *binding) (accumulator, error) {
		b.values = &TableValues{t: b.result, limit: new(1), descending: highest}
		return b.values.accumulator(func(dst []byte, a []types.Value) []byte {
			if a[0].Null {
				return dst
			}
			return Canonical(dst, b.result, a[0])
		}, func(c *Context, entries []byte, short bool) (types.Value, error) {
			if short {
				return fail(ErrTooLarge)
			}
			return firstValue(c, entries)
		}), b.needsOrder(b.result)
	}
}
