package pgcdc

import (
	"context"
	"encoding/binary"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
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

// columnHistory is what else is known of a table's earlier columns. It is stored only together with a timeline.
type columnHistory struct {
	// files is 0, or Description.Files as of a time when the events had every column.
	files uint32
	// names has a hash of two bytes for each name that a column has had in events.
	names    string
	initials initials
	// key is the result of keySum for the table's latest event, or 0.
	key uint32
}

func nameHash(name string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(xxhash.Sum64String(name))))
}

func (h *columnHistory) has(name string) bool {
	for i, hash := 0, nameHash(name); i+len(hash) <= len(h.names); i += len(hash) {
		if strings.HasPrefix(h.names[i:], hash) {
			return true
		}
	}
	return false
}

// sawColumns takes the description with which a table's events are written from now on, and the columns that the
// table has today. With isComplete, all its rows are about to be written. A table's entry keeps the summary in
// changedBy, which only partitions need.
func (r *run) sawColumns(ctx context.Context, t *table, d *Description, today []Column, isComplete bool) error {
	e := r.at.entry(t.Table)
	if e == nil || e.partition != 0 {
		return nil
	}
	t.firstEvent = func() { r.sawKey(t) }
	before, now := columnSummary(e.changedBy), summarize(d.Columns, maxColumnNumber)
	if awaitsSnapshot := e.state == stale && r.at.readingOID != e.oid; before != 0 && !isComplete && !awaitsSnapshot {
		if err := r.noteHiddenValues(ctx, t, d, before, e.past); err != nil {
			return err
		}
		for i := range d.Columns {
			if d.Columns[i].Number > before.last() {
				e.past.initials = e.past.initials.with(&d.Columns[i])
			}
		}
	}
	e.past.initials = e.past.initials.show(t, d, today)
	// After a snapshot, the stream may still have changes from before a column was added.
	now = now&^lastBits | columnSummary(max(now.last(), before.last()))
	e.changedBy = uint32(now)
	if now.last() >= summarize(today, maxColumnNumber).last() {
		e.past.files = d.Files
	}
	for _, c := range d.Columns {
		if !e.past.has(c.Name) {
			e.past.names += nameHash(c.Name)
		}
	}
	return nil
}

// noteHiddenValues warns of the columns that are new since before, and whose values in old rows no event tells.
func (r *run) noteHiddenValues(ctx context.Context, t *table, d *Description, before columnSummary, past columnHistory) error {
	const advice = "migrate its copies in the same way, or run polylog connector snapshot"
	if kept := summarize(d.Columns, before.last()); kept.count() == before.count() && kept>>16 != before>>16 {
		r.note("a column of %q was renamed, and its old rows have no events with the new name: %s", t.Table, advice)
	}
	for i := range d.Columns {
		from, c := &d.Columns[i], &t.columns[i]
		if from.Number <= before.last() || c.mapping == nil {
			continue
		}
		switch shown, err := r.showsOldRows(ctx, t.OID, c, from, past.files != 0 && past.files != d.Files); {
		case err != nil:
			return err
		case past.has(c.name):
			r.note("the column %q was added to %q in place of an earlier one, whose values its old rows still have in copies: %s", c.name, t.Table, advice)
		case !shown:
			r.note("the column %q was added to %q, and its field's default may not be the value that old rows have: %s", c.name, t.Table, advice)
		}
	}
	return nil
}

// showsOldRows reports whether the default that consumers see for a new column is the value of the rows that are older
// than it. rewritten says that the table may have been rewritten since then, so that only its rows know that value.
func (r *run) showsOldRows(ctx context.Context, table uint32, c *column, from *Column, rewritten bool) (bool, error) {
	shown := c.schema.Default
	if convert.DropsDefault(r.valueConverter, c.schema) {
		shown = data.Value{}
	}
	isShown := func(text []byte) bool {
		v, err := c.mapping.Parse(text, new(data.Arena))
		return err == nil && v.Equal(shown)
	}
	switch _, isConstant := pgvalue.Constant(from.Default); {
	case from.HasInitial:
		return isShown([]byte(from.Initial)), nil
	case from.Computed || from.Default != "" && !isConstant:
		return false, nil
	case rewritten:
		text, known, err := r.db.Oldest(ctx, table, c.name)
		return known && (text == nil && shown.IsNull() || text != nil && isShown(text)), err
	}
	// The old rows are NULL, unless an unknown rewrite has happened. With NOT NULL, they must have been updated since.
	return from.Default == "" || from.NotNull && !shown.IsNull(), nil
}
