package pgcdc

import (
	"context"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
)

// PostgreSQL does not send a large value that an update has left unchanged. This file reads such values from the table
// where a consumer cannot have them: the row has a new key, or has just entered the publication's row filter.

// readUnchanged returns the new row of a change with the table's current values in its unchanged cells. It returns nil if
// no value is needed, or if the row is gone.
func (c *connector) readUnchanged(ctx context.Context, t *table, m *pgoutput.Message, db Snapshots) ([]pgoutput.Cell, error) {
	var missing []int
	var names, key []string
	var keyValues [][]byte
	for i, cell := range m.New {
		switch column := &t.columns[i]; {
		case column.inIdentity && cell.Unchanged && len(m.Old) == 0:
			return nil, nil
		case column.inIdentity && cell.Unchanged:
			key, keyValues = append(key, column.name), append(keyValues, m.Old[i].Text)
		case column.inIdentity:
			key, keyValues = append(key, column.name), append(keyValues, cell.Text)
		case cell.Unchanged && (column.mapping != nil || c.columns.allows(t.String()+"."+column.name)): // a feed needs no mapping
			missing, names = append(missing, i), append(names, column.name)
		}
	}
	if missing == nil || key == nil {
		return nil, nil
	}
	found, err := db.Lookup(ctx, t.OID, names, key, keyValues)
	if found == nil || err != nil {
		return nil, err
	}
	cells := slices.Clone(m.New)
	for n, i := range missing {
		cells[i] = pgoutput.Cell{Text: found[n]}
	}
	return cells, nil
}

func hasUnchanged(row []pgoutput.Cell) bool {
	return slices.ContainsFunc(row, func(c pgoutput.Cell) bool { return c.Unchanged })
}

// unknownEnd is followedFeed.lookupEnd until endLookups has asked the database.
const unknownEnd LSN = math.MaxUint64

// completeInsert fills in the values of a row that has entered the row filter, whose update the server sends as an insert.
// If the row is gone, its cells stay unchanged, and the reader of a feed asks for a snapshot.
func (s *stream) completeInsert(ctx context.Context, t *table, m *pgoutput.Message) error {
	if m.Kind != pgoutput.Insert || s.repeating || !hasUnchanged(m.New) || len(m.New) != len(t.columns) {
		return nil
	}
	cells, err := s.readUnchanged(ctx, t, m, s.db)
	if cells == nil {
		return err
	}
	copy(m.New, cells)
	s.at.feeds = slices.Clone(s.at.feeds)
	for i := range s.at.feeds {
		if s.at.feeds[i].oid == t.OID {
			s.at.feeds[i].lookupEnd = unknownEnd
		}
	}
	return nil
}

// mayMoveLookedUp reports whether a feed's change may carry a wrong value to another key. A lookup is ahead of the stream,
// so it can find a later row of the same key. Any other change before lookupEnd corrects or deletes that value.
func (s *stream) mayMoveLookedUp(f *followedFeed) bool {
	return s.commit < f.lookupEnd && len(s.fed.Old) > 0 && hasUnchanged(s.fed.New)
}

// endLookups finds the end of the log after the latest lookups, and notices when the stream has passed it.
func (s *stream) endLookups(ctx context.Context) (err error) {
	for i := range s.at.feeds {
		switch end := s.at.feeds[i].lookupEnd; {
		case end == unknownEnd:
			if end, err = s.db.End(ctx); err != nil {
				return err
			}
			s.at.feeds = slices.Clone(s.at.feeds)
			s.at.feeds[i].lookupEnd = end
		case end != 0 && end <= s.at.lsn:
			s.at.feeds, s.mustAdvance = slices.Clone(s.at.feeds), true
			s.at.feeds[i].lookupEnd = 0
		}
	}
	return nil
}
