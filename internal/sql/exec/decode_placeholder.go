package exec

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// PostgreSQL does not send a large value that an UPDATE leaves unchanged, so the change event has a placeholder. A
// table takes that for the row's new value. It reports the record if the query depends on that value.

var errPlaceholder = errors.New("the record has the placeholder of a large value that an UPDATE has left unchanged: " +
	"give the table in PostgreSQL REPLICA IDENTITY FULL")

// nestedPlaceholders are the forms of the placeholder inside a nested value: text, or an array of its characters' codes.
var nestedPlaceholders = func() (forms [2][]byte) {
	text := []byte(pgvalue.DefaultPlaceholder)
	forms[0] = types.AppendValue(nil, types.Value{Bytes: text})
	for _, c := range text {
		forms[1] = types.AppendValue(forms[1], types.Value{Int: int64(c)})
	}
	return forms
}()

// placeholderUses returns the values of a table's source that the query uses, and that can hold a placeholder.
func placeholderUses(p *plan.Plan, stage int) []plan.Use {
	s := p.Stages[stage].Source
	if !s.Table {
		return nil
	}
	return slices.DeleteFunc(p.UsesOf(stage), func(u plan.Use) bool {
		return s.Read[u.Column].Part != plan.PartValue || u.Type.Kind != types.String && u.Type.Kind != types.Bytes && !u.Type.Nested()
	})
}

// findPlaceholder returns an error that wraps errPlaceholder if one of d.watched has the placeholder in a row.
func (d *recordDecoder) findPlaceholder(row int) error {
	for i := range d.watched {
		u := &d.watched[i]
		v := d.batch.columns[u.Column].At(row)
		if v.Null || len(v.Bytes) < len(pgvalue.DefaultPlaceholder) {
			continue
		}
		for _, field := range u.Path {
			v = v.Element(field)
		}
		if string(v.Bytes) == pgvalue.DefaultPlaceholder ||
			u.Type.Nested() && (bytes.Contains(v.Bytes, nestedPlaceholders[0]) || bytes.Contains(v.Bytes, nestedPlaceholders[1])) {
			return fmt.Errorf("column %s: %w", types.QuoteName(d.source.ValueColumns[d.source.Read[u.Column].Index].Name), errPlaceholder)
		}
	}
	return nil
}
