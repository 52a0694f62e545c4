package pgcdc

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
)

// takeRelations handles the Relation messages before a change. For a partition that is published through its
// root, the server describes the root and then the partition, and the change names the root. Only the change
// therefore tells a partition from a table.
func (s *stream) takeRelations(ctx context.Context, change *pgoutput.Message) error {
	tables := s.described
	s.described = s.described[:0]
	var partition *pgoutput.Message
	if n := len(tables); n >= 2 && change.Kind != pgoutput.Truncate && tables[n-2].Table == change.Table && tables[n-1].Table != change.Table {
		tables, partition = tables[:n-1], &tables[n-1]
	}
	for i := range tables {
		if err := s.describe(ctx, &tables[i]); err != nil {
			return err
		}
	}
	if partition != nil && s.relations[change.Table] != nil {
		s.at.sawPartition(change.Table, partition, uint32(s.xid.Int()), s.commit)
	}
	return nil
}

// describe takes a table's columns from the message, which has them as they were at the time of the
// changes that follow. The catalog adds what the message lacks.
func (s *stream) describe(ctx context.Context, m *pgoutput.Message) error {
	name := Table{OID: m.Table, Schema: m.Schema, Name: m.Name}
	s.at.sawTable(name, m.FullIdentity, s.commit)
	s.sentColumns[m.Table] = m.Columns
	s.relations[m.Table] = nil
	if !s.matches(name) {
		return nil
	}
	d, err := s.db.Describe(ctx, m.Table)
	if err != nil {
		return err
	}
	today := d.Columns
	d.Columns, d.FullIdentity = make([]Column, len(m.Columns)), m.FullIdentity
	for i, c := range m.Columns {
		d.Columns[i].NotNull = c.InIdentity && !m.FullIdentity
		if j := slices.IndexFunc(today, func(o Column) bool { return o.Name == c.Name }); j >= 0 && today[j].Type == c.Type {
			d.Columns[i] = today[j]
		} else if j >= 0 { // today's values have another type, so the field gets no default
			now := &today[j]
			d.Columns[i].Number, d.Columns[i].Computed = now.Number, now.Computed || now.HasInitial || now.Default != ""
		}
		d.Columns[i].Column = c
	}
	s.relations[m.Table], err = s.openTable(ctx, name, &d)
	if err == nil {
		s.watchEarlyKey(s.relations[m.Table], &d)
		err = s.sawColumns(ctx, s.relations[m.Table], &d, today, false)
	}
	return err
}
