package pgsink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// badRecord is an error that concerns only one record, which errors.tolerance can give up.
type badRecord struct{ error }

func (e badRecord) Unwrap() error { return e.error }

func (c *connector) expand(topic, schema, table string) string {
	if !c.keepsDots {
		topic = strings.ReplaceAll(topic, ".", "_")
	}
	// A dot in the source's names must not separate a schema.
	plain := strings.NewReplacer(".", "_").Replace
	return strings.NewReplacer("${topic}", topic, "${source.schema}", plain(schema), "${source.table}", plain(table)).Replace(c.format)
}

// fold returns a name as PostgreSQL would read it from the JDBC sink that is configured.
func (c *connector) fold(name string) string {
	if c.keepsCase {
		return name
	}
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// CheckTopics implements plugin.TopicChecker. Topics that go to one table by mistake would overwrite each other's rows.
func (c *connector) CheckTopics(names []string) error {
	c.topics = names
	if !strings.Contains(c.format, "${") {
		return nil
	}
	first := map[string]string{}
	for _, name := range names {
		if other, taken := first[c.fold(name)]; taken && other != name {
			return plugin.Invalid("table.name.format", "the topics %q and %q differ only in case, and would go to one table: %s, or give each its own connector",
				other, name, c.howToKeepCase())
		}
		first[c.fold(name)] = name
	}
	return nil
}

func (c *connector) howToKeepCase() string {
	if c.keepsDots { // Confluent's class
		return "set quote.sql.identifiers=always"
	}
	return "set quote.identifiers=true"
}

func (c *connector) sameColumn(name string) error {
	return badRecord{fmt.Errorf("two fields go to the column %q: %s", name, c.howToKeepCase())}
}

// tableName returns the table for a topic, and for the source of a change event. Of a name with
// three parts, the first is the database.
func (c *connector) tableName(topic, schema, table string) (Name, error) {
	parts := strings.Split(c.fold(c.expand(topic, schema, table)), ".")
	name := Name{Schema: c.schema, Table: parts[len(parts)-1]}
	err := postgres.CheckName(name.Table)
	if len(parts) > 1 && err == nil {
		name.Schema = parts[len(parts)-2]
		err = postgres.CheckName(name.Schema)
	}
	if name.Table == postgres.OffsetsTable {
		err = errors.New("it is the table of the offsets")
	}
	if err != nil {
		return name, fmt.Errorf("table.name.format gives the topic %q an invalid table: %w", topic, err)
	}
	return name, nil
}

func (n Name) sql() string {
	if n.Schema == "" {
		return postgres.Quote(n.Table)
	}
	return postgres.Quote(n.Schema, n.Table)
}

func missingTable(name Name) error {
	return fmt.Errorf("the table %s does not exist: create it, or set auto.create=true and send records with schemas", name.sql())
}

// field is a value of a record that becomes a column.
type field struct {
	name string
	data.Datum
	inKey bool
}

// layout says where the fields of similar records go.
type layout struct {
	table *Table
	// names and schemas are those of the fields.
	names   []string
	schemas []*data.Schema
	// columns has each field's column, or -1, and placeholders the values that leave the column alone.
	columns      []int
	placeholders [][]data.Value
	key          []int
	// cascades has those of the table, without SharedIf if they lead to a table that this connector fills.
	cascades []Cascade
}

func (l *layout) fits(fields []field) bool {
	if len(fields) != len(l.names) {
		return false
	}
	for i := range fields {
		if fields[i].Schema != l.schemas[i] || fields[i].name != l.names[i] {
			return false
		}
	}
	return true
}

// guards returns the cascades that a delete must not set off, because the rows that they would change have their
// own events. Within one table, and for another sink's table, only change capture promises such events.
func (l *layout) guards(captured bool) []Cascade {
	return slices.DeleteFunc(slices.Clone(l.cascades), func(c Cascade) bool { return !l.needsGuard(c, captured) })
}

func (l *layout) needsGuard(c Cascade, captured bool) bool {
	return captured || c.OID != l.table.OID && c.SharedIf == ""
}

// keepsParents reports whether a row that is deleted and written again is updated instead, so that the rows which refer
// to it can stay. It is deleted if only a cascade would remove those.
func (l *layout) keepsParents(captured bool) bool {
	return l.table.Referenced && (len(l.cascades) == 0 || slices.ContainsFunc(l.guards(captured), Cascade.isFilled))
}

// fills reports whether one of the connector's topics seems to go to a table. A change event or a transform can
// name the table, so it also goes by the end of a topic's name.
func (c *connector) fills(table Name) bool {
	return slices.ContainsFunc(c.topics, func(topic string) bool {
		last := topic[strings.LastIndexByte(topic, '.')+1:]
		for _, renamed := range [...]string{topic, last} {
			if name, err := c.tableName(renamed, table.Schema, last); err == nil && name.Table == table.Table {
				return true
			}
		}
		return false
	})
}

// route identifies the records that go to one table.
type route struct{ topic, schema, table string }

const (
	// keptLayouts is how many layouts a route keeps: deletes have their own, and schemas may alternate.
	keptLayouts = 8
	maxRoutes   = 4096
)

// layoutOf returns the layout for a record's fields. It creates or extends the table, unless the
// change only removes rows: then it returns nil for a table that a later record may create.
func (w *writer) layoutOf(ctx context.Context, r route, fields []field, c *change) (*layout, error) {
	kept := w.layouts[r]
	for _, l := range kept {
		if l.fits(fields) {
			return l, nil
		}
	}
	name, err := w.tableName(r.topic, r.schema, r.table)
	if err != nil {
		return nil, err
	}
	t, err := w.tableFor(ctx, name, fields, c)
	if err != nil || t == nil {
		return nil, err
	}
	l := &layout{table: t, cascades: slices.Clone(t.Cascades)}
	for i, cascade := range l.cascades {
		if cascade.OID == t.OID || w.fills(cascade.From) {
			l.cascades[i].SharedIf = ""
		}
	}
	for _, f := range fields {
		column := w.columnOf(t, f.name)
		if t.Columns[column].Generated && !f.inKey {
			column = -1
		} else if slices.Contains(l.columns, column) {
			return nil, w.sameColumn(t.Columns[column].Name)
		}
		var placeholders []data.Value
		if f.inKey {
			l.key = append(l.key, column)
		} else {
			placeholders = pgvalue.Placeholders(f.Schema, w.placeholder)
		}
		l.names, l.schemas = append(l.names, strings.Clone(f.name)), append(l.schemas, f.Schema)
		l.columns, l.placeholders = append(l.columns, column), append(l.placeholders, placeholders)
	}
	if len(w.layouts) >= maxRoutes {
		clear(w.layouts)
		clear(w.tables)
	}
	r = route{strings.Clone(r.topic), strings.Clone(r.schema), strings.Clone(r.table)}
	w.layouts[r] = append([]*layout{l}, kept[:min(len(kept), keptLayouts-1)]...)
	return l, nil
}

// columnOf returns the column of a field, or -1.
func (c *connector) columnOf(t *Table, field string) int {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == field }); i >= 0 {
		return i
	}
	field = c.fold(field)
	return slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == field })
}

// tableFor returns a table that has a column for each field.
func (w *writer) tableFor(ctx context.Context, name Name, fields []field, c *change) (*Table, error) {
	lacks := func(t *Table) int {
		return slices.IndexFunc(fields, func(f field) bool { return w.columnOf(t, f.name) < 0 })
	}
	t := w.tables[name]
	if t != nil && lacks(t) < 0 {
		return t, nil
	}
	t, err := w.db.Describe(ctx, name)
	if err != nil || t == nil && c.action >= Delete && w.creates {
		return nil, err
	}
	typed := !slices.ContainsFunc(fields, func(f field) bool { return f.Schema == nil && (t == nil || w.columnOf(t, f.name) < 0) })
	if typed && (t == nil && w.creates || t != nil && w.evolves && lacks(t) >= 0) {
		if t, err = w.extend(ctx, name, t, fields, c.captured); err != nil {
			return nil, err
		}
	}
	if from := w.task.SQLTopic(c.record.Input); t == nil && w.creates && from.AvroCopy != "" {
		return nil, fmt.Errorf("the table %s does not exist, and %s", name.sql(), from.UntypedProblem(w.partitions[c.record.Input].Topic))
	} else if t == nil {
		return nil, missingTable(name)
	}
	if i := lacks(t); i >= 0 {
		return nil, badRecord{
			fmt.Errorf("the table %s has no column %q: add it, leave the field out, or set auto.evolve=true and send records with schemas", name.sql(), fields[i].name),
		}
	}
	w.tables[name] = t
	return t, nil
}

// extend adds the fields that t lacks. t is nil for a table that does not exist. A new table of captured rows gets
// defaults too, since another partition may have rows from before a column was added.
func (w *writer) extend(ctx context.Context, name Name, t *Table, fields []field, captured bool) (*Table, error) {
	var columns []NewColumn
	var key []string
	for _, f := range fields {
		if t != nil && w.columnOf(t, f.name) >= 0 {
			continue
		}
		column := NewColumn{Name: w.fold(f.name), Type: pgvalue.ColumnType(f.Schema), NotNull: !f.Schema.Optional}
		if err := postgres.CheckName(column.Name); err != nil {
			return nil, badRecord{fmt.Errorf("a field cannot become a column: %w", err)}
		}
		switch text, err := pgvalue.InitialText(f.Schema); {
		case t == nil && (!captured || f.inKey):
		case err == nil && !slices.Contains(text, 0):
			column.Default = text
		case t != nil:
			return nil, badRecord{fmt.Errorf("the default of the field %q cannot be that of a column: add the column to %s yourself", f.name, name.sql())}
		}
		if slices.ContainsFunc(columns, func(c NewColumn) bool { return c.Name == column.Name }) {
			return nil, w.sameColumn(column.Name)
		}
		columns = append(columns, column)
		if f.inKey {
			key = append(key, column.Name)
		}
	}
	if err := w.db.Extend(ctx, name, columns, key); err != nil {
		return nil, fmt.Errorf("create or extend the table %s: %w", name.sql(), err)
	}
	return w.db.Describe(ctx, name)
}
