package pgsink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// change is what one record does.
type change struct {
	record *plugin.SinkRecord
	// layout is nil if the record does nothing.
	layout *layout
	action Action
	// values has text for each of the table's columns, and present a 1 for those that the record sets.
	values  [][]byte
	present []byte
	// unsent has the columns for which the record has a placeholder.
	unsent []int
	// captured says that the record comes from change capture.
	captured bool
	// continues says that the change before it in the batch may be of the same transaction at the source.
	continues bool
}

var (
	positionSchemas = [...]*data.Schema{{Type: data.TypeString}, {Type: data.TypeInt32}, {Type: data.TypeInt64}}

	errBareEnvelope = badRecord{errors.New("a change event has no schema, so its dates and decimals cannot be read: use a converter with schemas")}
	errUnnamedKey   = badRecord{errors.New("the key is not a struct, so primary.key.fields must name its one column. If that differs between the topics, " +
		"give each its own connector; a sink without that setting and without transforms takes the name from the SQL query that writes the topic")}
	errNoFields = badRecord{errors.New("the value must be a struct or a JSON object with at least one field to write")}
)

// changeOf translates a record. A badRecord error concerns only this record.
func (w *writer) changeOf(ctx context.Context, r *plugin.SinkRecord) (change, error) {
	c := change{record: r, action: w.action}
	row, to := r.Value, route{topic: r.Topic}
	op := debezium.Operation(row)
	if op != "" {
		if row.Schema == nil {
			return c, errBareEnvelope
		}
		if strings.Contains(w.format, "${source.") {
			to.schema, to.table = debezium.Source(row, "schema").Value.Text(), debezium.Source(row, "table").Value.Text()
		}
		row, _ = row.Field("after")
	}
	switch {
	case op == "t" && w.truncates:
		c.action = Truncate
	case !row.Value.IsNull():
	case !w.deletes || op == "t" || op == "m" || op == "" && strings.Contains(w.format, "${source."):
		return c, nil // in the last case, the delete event before this tombstone has named the table
	default:
		c.action = Delete
	}
	c.captured = isCaptured(row) || c.action == Delete && (op != "" || r.Key.Schema != nil && strings.HasSuffix(r.Key.Schema.Name, ".Key"))
	fields, err := w.fieldsOf(r, row, c.action)
	if err != nil {
		return c, err
	}
	c.layout, err = w.layoutOf(ctx, to, fields, &c)
	if err != nil || c.layout == nil {
		return c, err
	}
	return c, w.render(&c, fields)
}

func hasHeader(r *plugin.SinkRecord, name string) bool {
	return slices.ContainsFunc(r.Headers, func(h plugin.Header) bool { return h.Name == name })
}

// fieldsOf returns the fields of the key and then those of the row. They are valid until the next call.
func (w *writer) fieldsOf(r *plugin.SinkRecord, row data.Datum, action Action) (fields []field, err error) {
	if action == Truncate {
		return nil, nil
	}
	fields, err = w.appendKey(w.fields[:0], r, row)
	if err != nil || action == Delete {
		return fields, err
	}
	key := fields
	isObject := eachField(row, func(name string, value data.Datum) {
		listed := func(entry string) bool {
			field, ok := strings.CutSuffix(entry, name)
			return ok && (field == "" || strings.TrimSuffix(field, ":") == r.Topic)
		}
		if (w.include == nil || slices.ContainsFunc(w.include, listed)) && !slices.ContainsFunc(w.exclude, listed) &&
			!slices.ContainsFunc(key, func(f field) bool { return f.name == name }) {
			fields = append(fields, field{name: name, Datum: value})
		}
	})
	w.fields = fields
	if !isObject || len(fields) == 0 {
		return nil, errNoFields
	}
	return fields, nil
}

func (w *writer) appendKey(fields []field, r *plugin.SinkRecord, row data.Datum) ([]field, error) {
	from := r.Key
	switch w.keyMode {
	case "none":
		return fields, nil
	case "kafka":
		p := &w.partitions[r.Input]
		for i, v := range [...]data.Value{data.String(p.Topic), data.Int(int64(p.Number)), data.Int(int64(r.Raw.Offset))} {
			fields = append(fields, field{w.keyFields[i], data.Datum{Schema: positionSchemas[i], Value: v}, true})
		}
		return fields, nil
	case "record_value":
		from = row
	}
	switch kind := from.Value.Kind(); {
	case kind == data.KindNull:
	case kind != data.KindStruct && kind != data.KindMap:
		name := w.task.SQLTopic(r.Input).KeyColumn
		if len(w.keyFields) == 1 {
			name = w.keyFields[0]
		} else if name == "" || len(w.keyFields) > 1 || w.keyMode != "record_key" {
			return nil, errUnnamedKey
		}
		fields = append(fields, field{name, from, true})
	case r.Windowed && w.keyMode == "record_key":
		fields = w.appendWindowedKey(fields, from)
	case w.keyFields == nil:
		eachField(from, func(name string, value data.Datum) { fields = append(fields, field{name, value, true}) })
	default:
		for _, name := range w.keyFields {
			value, _ := from.Field(name)
			fields = append(fields, field{name, value, true})
		}
	}
	if len(fields) == 0 || slices.ContainsFunc(fields, func(f field) bool { return f.Value.IsNull() }) {
		return nil, badRecord{fmt.Errorf("primary.key.mode is %s, but the key or one of its fields is missing", w.keyMode)}
	}
	return fields, nil
}

// appendWindowedKey appends the fields of a key with a window. The bounds are always among them, or the windows of a key
// would overwrite each other. primary.key.fields chooses among the others, and can name the only one.
func (w *writer) appendWindowedKey(fields []field, key data.Datum) []field {
	isBound := func(name string) bool {
		return strings.EqualFold(name, plugin.WindowStart) || strings.EqualFold(name, plugin.WindowEnd)
	}
	var room [2]field
	bounds, first := room[:0], len(fields)
	eachField(key, func(name string, value data.Datum) {
		if !isBound(name) {
			fields = append(fields, field{name, value, true})
			return
		}
		if value.Schema == nil {
			value.Schema = plugin.WindowBound
		}
		bounds = append(bounds, field{name, value, true})
	})
	switch names := slices.DeleteFunc(slices.Clone(w.keyFields), isBound); {
	case len(names) == 1 && len(fields) == first+1:
		fields[first].name = names[0]
	case len(names) > 0:
		fields = fields[:first]
		for _, name := range names {
			value, _ := key.Field(name)
			fields = append(fields, field{name, value, true})
		}
	}
	return append(fields, bounds...)
}

// eachField visits the fields of a struct or the entries of a map, and returns false for other values.
func eachField(d data.Datum, visit func(name string, value data.Datum)) bool {
	items := d.Value.Items()
	switch d.Value.Kind() {
	case data.KindStruct:
		for i, f := range d.Schema.Fields {
			visit(f.Name, data.Datum{Schema: f.Schema, Value: items[i]})
		}
	case data.KindMap:
		var element *data.Schema
		if d.Schema != nil {
			element = d.Schema.Element
		}
		for i := 0; i < len(items); i += 2 {
			visit(items[i].Text(), data.Datum{Schema: element, Value: items[i+1]})
		}
	default:
		return false
	}
	return true
}

// render fills in a change's values.
func (w *writer) render(c *change, fields []field) (err error) {
	l := c.layout
	width := len(l.table.Columns)
	start := len(w.cells)
	w.cells = append(w.cells, make([][]byte, width)...)
	w.text = append(w.text[:0], make([]byte, width)...)
	c.values, c.present = w.cells[start:], w.arena.Copy(w.text)
	for i, f := range fields {
		column := l.columns[i]
		switch {
		case column < 0:
		case slices.ContainsFunc(l.placeholders[i], f.Value.Equal):
			if hasHeader(c.record, debezium.OldKeyHeader) {
				return badRecord{fmt.Errorf("the row has a new key, and the event lacks the large value of %q: "+
					"give the source table REPLICA IDENTITY FULL, and copy this row by hand", f.name)}
			}
			c.unsent = append(c.unsent, column)
			switch c.action {
			case Insert:
				return badRecord{fmt.Errorf("the event lacks the large value of %q, which insert.mode=insert needs: "+
					"give the source table REPLICA IDENTITY FULL, or leave the field out", f.name)}
			case Upsert:
				c.action = Amend
			default:
			}
		case f.Value.IsNull():
			c.present[column] = 1
		default:
			if w.text, err = w.appendText(w.text[:0], f.Datum, &l.table.Columns[column], c); err != nil {
				return badRecord{fmt.Errorf("the field %q: %w", f.name, err)}
			}
			c.values[column], c.present[column] = w.arena.Copy(w.text), 1
			if len(w.text) == 0 {
				c.values[column] = []byte{}
			}
		}
	}
	return nil
}
