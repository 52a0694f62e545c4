package pgcdc

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// A sink adds a column from whichever partition's event it meets first, and the default may have changed by then. So
// all events tell the value of the old rows. The source remembers it, because the catalog has no trace of a NULL, and
// forgets other values when the table is rewritten.

// initials has, for each column that was added while its table was captured, its Column.Number as a uvarint, and then a
// length and the value of the older rows: nothing for NULL, or a quote and its text.
type initials string

// with adds a new column, unless its old rows may have different values.
func (in initials) with(c *Column) initials {
	var value string
	switch text, isConstant := pgvalue.Constant(c.Default); {
	case c.HasInitial:
		value = "'" + c.Initial
	case isConstant:
		value = "'" + text
	case c.Computed || c.Default != "":
		return in
	}
	return in + initials(codec.AppendBytes(codec.AppendUvarint(nil, uint64(c.Number)), value))
}

// show puts the values into the schemas of a table that has had no event yet, and returns those whose columns exist today.
// The schema of a key stays as it is, since it decides the partition.
func (in initials) show(t *table, d *Description, today []Column) initials {
	var kept []byte
	for r := codec.NewReader([]byte(in)); r.Len() > 0 && r.Err() == nil; {
		number, value := r.Uvarint(maxColumnNumber), r.String(len(in))
		isIt := func(c Column) bool { return c.Number == int(number) }
		if slices.ContainsFunc(today, isIt) {
			kept = codec.AppendBytes(codec.AppendUvarint(kept, number), value)
		}
		i := slices.IndexFunc(d.Columns, isIt)
		if i < 0 || t.columns[i].mapping == nil || slices.Contains(t.key, i) {
			continue
		}
		c := &t.columns[i]
		if text, isText := strings.CutPrefix(value, "'"); !isText {
			pgvalue.SetInitial(c.schema, data.Value{})
		} else if v, err := c.mapping.Parse([]byte(text), new(data.Arena)); err == nil { // the type may have changed
			pgvalue.SetInitial(c.schema, v)
		}
	}
	return initials(kept)
}
