package pgcdc

import (
	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

// ALTER TABLE gives old rows their value in a new column without any event, and consumers can only assume the
// default of the column's field. This file warns where that would be wrong.

// columnSummary describes the columns that a table's events have had, or is 0. From its lowest bit it has
// the highest Column.Number in 11 bits, the lowest 5 bits of their count, and 16 bits of a hash of their names.
type columnSummary uint32

const lastBits = 0x7ff

func (s columnSummary) last() int  { return int(s & lastBits) }
func (s columnSummary) count() int { return int(s >> 11 & 0x1f) }

// summarize describes the columns up to a number. A column that today's catalog lacks has the number 0.
func summarize(columns []Column, upTo int) columnSummary {
	var last, count int
	names := xxhash.New()
	for _, c := range columns {
		if c.Number <= upTo {
			last, count = max(last, c.Number), count+1
			_, _ = names.WriteString(c.Name + "\x00") // it cannot fail
		}
	}
	return columnSummary(last) | columnSummary(count&0x1f)<<11 | columnSummary(names.Sum64())<<16
}

// maxColumnNumber is PostgreSQL's limit.
const maxColumnNumber = 1600

// sawColumns takes the columns with which a table's events are written from now on. With isComplete, all its
// rows are about to be written. A table's entry keeps the summary in changedBy, which only partitions need.
func (r *run) sawColumns(t *table, columns []Column, isComplete bool) {
	e := r.at.entry(t.Table)
	if e == nil || e.partition != 0 {
		return
	}
	before, now := columnSummary(e.changedBy), summarize(columns, maxColumnNumber)
	// After a snapshot, the stream may still have changes from before a column was added.
	now = now&^lastBits | columnSummary(max(now.last(), before.last()))
	if e.changedBy = uint32(now); before == 0 || isComplete || e.state == stale && r.at.readingOID != e.oid {
		return
	}
	const advice = "migrate its copies in the same way, or run polylog connector snapshot"
	if kept := summarize(columns, before.last()); kept.count() == before.count() && kept>>16 != before>>16 {
		r.note("a column of %q was renamed, and its old rows have no events with the new name: %s", t.Table, advice)
	}
	for i := range columns {
		if c := &t.columns[i]; columns[i].Number > before.last() && c.mapping != nil && !c.showsOldRows(&columns[i]) {
			r.note("the column %q was added to %q, and its field's default may not be the value that old rows have: %s", c.name, t.Table, advice)
		}
	}
}

// showsOldRows reports whether the default of a new column's field is the value of the rows that are older than it.
func (c *column) showsOldRows(from *Column) bool {
	switch {
	case from.HasInitial:
		initial, err := c.mapping.Parse([]byte(from.Initial), new(data.Arena))
		return err == nil && initial.Equal(c.schema.Default)
	case from.Computed:
		return false
	case from.Default == "":
		return true
	}
	// Either the default was set later, or the table has been rewritten. With NOT NULL, the first case needs an
	// update of every row.
	return from.NotNull && !c.schema.Default.IsNull() && pgvalue.IsConstant(from.Default)
}
