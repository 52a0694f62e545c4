package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

// table is one version of a captured table, with the schemas of its events.
type table struct {
	Table
	topic string
	// schemaName is the start of the names of its schemas.
	schemaName string
	// columns has all columns of a row. fields and key index those that are in the value and in the key.
	columns     []column
	fields, key []int
	// keySchema is nil without a key.
	keySchema, envelope *data.Schema
	// inexact is called for a value that its schema cannot express. Unless it has lost its months, it is null.
	inexact func(c *column, months bool)
	// firstEvent, unless it is nil, is called once the first event of this version has been emitted.
	firstEvent func()
	// keyFreed, unless it is nil, is called for each delete event, also for one that is half of an update of the key.
	keyFreed func()
}

type column struct {
	name, field string
	// mapping is nil if events do not use the column.
	mapping    *pgvalue.Mapping
	schema     *data.Schema
	inIdentity bool
	// reported says that an inexact value has been reported.
	reported bool
}

func (c *connector) newTable(ctx context.Context, catalog Catalog, name Table, d *Description) (*table, error) {
	t := &table{Table: name, topic: c.topicOf(name), columns: make([]column, len(d.Columns))}
	t.schemaName = t.topic
	if c.avroSchemas {
		t.schemaName = avroName(t.schemaName)
	}
	key := c.keyOf(name, d)
	if problem := c.keyProblem(name, d.Indexes); problem != nil {
		return nil, allTablesWait(problem)
	}
	for i, from := range d.Columns {
		to := &t.columns[i]
		to.name, to.field, to.inIdentity = from.Name, from.Name, from.InIdentity
		if c.avroFields {
			to.field = avroName(strings.ReplaceAll(from.Name, ".", "_"))
		}
		inValue, inKey := c.columns.allows(name.String()+"."+from.Name), slices.Contains(key, i)
		if !inValue && !inKey {
			continue
		}
		columnType, err := catalog.Type(ctx, from.Type, from.Modifier)
		if err != nil {
			return nil, err
		}
		to.mapping = c.modes.Mapping(columnType)
		if to.mapping == nil && inKey {
			return nil, fmt.Errorf("the key column %q of %q has a type without a mapping: set include.unknown.datatypes=true", from.Name, name)
		} else if to.mapping == nil {
			continue
		}
		schema := to.mapping.Schema
		schema.Optional, schema.Default = !from.NotNull, to.mapping.Default(from.Default)
		to.schema = &schema
		if !inValue {
			continue
		}
		if slices.ContainsFunc(t.fields, func(j int) bool { return t.columns[j].field == to.field }) {
			return nil, fmt.Errorf("two columns of %q have the field name %q: exclude one, or change field.name.adjustment.mode", name, to.field)
		}
		t.fields = append(t.fields, i)
	}
	t.key = key
	t.buildSchemas()
	return t, nil
}

// replaceInvalid replaces each character but ASCII letters, digits and the given ones by an underscore.
func replaceInvalid(name, valid string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(valid, r) {
			return r
		}
		return '_'
	}, name)
}

// avroName makes each part of a dotted name valid in Avro.
func avroName(name string) string {
	parts := strings.Split(replaceInvalid(name, "."), ".")
	for i, part := range parts {
		if part == "" || part[0] <= '9' {
			parts[i] = "_" + part
		}
	}
	return strings.Join(parts, ".")
}

func (t *table) buildSchemas() {
	structOf := func(suffix string, columns []int) *data.Schema {
		s := &data.Schema{Type: data.TypeStruct, Name: t.schemaName + suffix}
		for _, i := range columns {
			s.Fields = append(s.Fields, data.Field{Name: t.columns[i].field, Schema: t.columns[i].schema})
		}
		return s
	}
	if t.key != nil {
		t.keySchema = structOf(".Key", t.key)
	}
	row := structOf(".Value", t.fields)
	row.Optional = true
	t.envelope = envelopeSchema(t.schemaName+".Envelope", row)
}

// parse returns the values of all columns of a row. With onlyIdentity, the cells of the other columns
// say nothing. An unchanged cell takes its value from old, if that has it.
func (t *table) parse(cells, old []pgoutput.Cell, onlyIdentity bool, arena *data.Arena) ([]data.Value, error) {
	if len(cells) != len(t.columns) {
		return nil, fmt.Errorf("a row of %q has %d columns instead of %d", t.Table, len(cells), len(t.columns))
	}
	values := arena.Values(len(cells))
	for i, cell := range cells {
		c := &t.columns[i]
		if cell.Unchanged && i < len(old) && old[i].Text != nil {
			cell = old[i]
		}
		var err error
		switch {
		case c.mapping == nil:
			continue
		case cell.Unchanged:
			values[i] = c.mapping.Unavailable
		case cell.Text != nil:
			values[i], err = c.mapping.Parse(cell.Text, arena)
			if months := errors.Is(err, pgvalue.ErrMonths); months || err == nil && values[i].IsNull() || errors.Is(err, pgvalue.ErrNullItem) {
				t.inexact(c, months)
			} else if err != nil {
				return nil, fmt.Errorf("read the column %q of %q: %w; column.exclude.list leaves it out", c.name, t.Table, err)
			}
		case onlyIdentity && !c.inIdentity && !c.schema.Optional:
			values[i] = c.schema.Default
			if values[i].IsNull() {
				values[i] = c.mapping.Zero
			}
		}
		// NOT NULL comes from today's catalog, so an older row may break it.
		if values[i].IsNull() && !c.schema.Optional {
			relaxed := *c.schema
			relaxed.Optional, relaxed.Default, c.schema = true, data.Value{}, &relaxed
			t.buildSchemas()
		}
	}
	return values, nil
}

// pick returns a struct of some of a row's values, or null without a row.
func pick(values []data.Value, columns []int, arena *data.Arena) data.Value {
	if values == nil {
		return data.Value{}
	}
	fields := arena.Values(len(columns))
	for i, column := range columns {
		fields[i] = values[column]
	}
	return data.Struct(fields)
}

func (t *table) keyOf(values []data.Value, arena *data.Arena) data.Datum {
	if t.keySchema == nil || values == nil {
		return data.Datum{}
	}
	return data.Datum{Schema: t.keySchema, Value: pick(values, t.key, arena)}
}

// changesKey reports whether an update gives a row another key.
func (t *table) changesKey(before, after []data.Value, oldIsFull bool) bool {
	return before != nil && slices.ContainsFunc(t.key, func(i int) bool {
		return (oldIsFull || t.columns[i].inIdentity) && !before[i].Equal(after[i])
	})
}
