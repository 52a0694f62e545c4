package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const deleteMode = "delete.tombstone.handling.mode"

var unwrapClass = &plugin.TransformClass{
	Names: []string{"io.debezium.transforms.ExtractNewRecordState"},
	Doc:   "Replaces a change event by its new row.",
	Settings: []plugin.Setting{
		{
			Name:    deleteMode,
			Default: "tombstone",
			Values:  []string{"tombstone", "delete-to-tombstone", "drop", "rewrite", "rewrite-with-tombstone"},
			Doc:     "A delete becomes a tombstone, is dropped, or is rewritten as the old row with `__deleted`. Only the last mode keeps the tombstone that follows it.",
		},
		{Name: "add.fields", Type: plugin.List, Doc: "Fields of the event to add to the row, such as `op`, `table` or `source.ts_ms:time`."},
		{Name: "add.fields.prefix", Doc: "The start of their names, `__` unless it is given."},
		{Name: "add.headers", Type: plugin.List, Doc: "Fields of the event to add as headers."},
		{Name: "add.headers.prefix", Doc: "The start of their names, `__` unless it is given."},
		{Name: "route.by.field", Doc: "A field of the row that names the topic."},
		{Name: "replace.null.with.default", Type: plugin.Boolean, Default: "false", Doc: "A null field gets its schema's default. Debezium's default is `true`."},
		{Name: "delete.handling.mode", Values: []string{"drop", "rewrite", "none"}, Doc: "The older setting for deletes; `none` makes tombstones."},
		{Name: "drop.tombstones", Type: plugin.Boolean, Doc: "The older setting for tombstones."},
		{Name: "drop.fields.header.name", Support: plugin.Refused},
		{Name: "drop.fields.from.key", Default: "false", Support: plugin.Refused},
		{Name: "drop.fields.keep.schema.compatible", Default: "true", Support: plugin.Refused},
	},
	New: newUnwrap,
}

// unwrap is ExtractNewRecordState.
type unwrap struct {
	// deletes is "drop", "rewrite" or "tombstone", which keeps the row's schema, or "none", which does not.
	deletes                       string
	keepsTombstones, usesDefaults bool
	fields, headers               []addition
	routeBy                       string
	// shapes is indexed by the schema of the envelope.
	shapes schemaCache[*data.Schema, *unwrapped]
}

// addition is an item of add.fields or add.headers. parent is empty if the item names none.
type addition struct{ parent, field, name string }

// unwrapped is the schema of the result, and the additions that the envelope has a field for.
type unwrapped struct {
	schema *data.Schema
	added  []addition
	// width is the number of the row's own fields.
	width int
}

func newUnwrap(config *plugin.Config) (plugin.Transform, error) {
	u := &unwrap{
		usesDefaults: config.Bool("replace.null.with.default"), routeBy: config.String("route.by.field"),
		fields: additions(config, "add.fields"), headers: additions(config, "add.headers"),
	}
	const olderMode = "delete.handling.mode"
	switch mode := config.String(deleteMode); {
	case !config.Has(deleteMode) && (config.String(olderMode) != "" || config.Has("drop.tombstones")):
		u.deletes, u.keepsTombstones = cmp.Or(config.String(olderMode), "drop"), config.String("drop.tombstones") == "false"
	case mode == "rewrite-with-tombstone":
		u.deletes, u.keepsTombstones = "rewrite", true
	case mode == "delete-to-tombstone":
		u.deletes = "none"
	default:
		u.deletes = mode
	}
	return u, nil
}

func additions(config *plugin.Config, setting string) (list []addition) {
	prefix := "__" // not a default of the table, which would also replace an empty prefix
	if config.Has(setting + ".prefix") {
		prefix = config.String(setting + ".prefix")
	}
	for _, item := range config.List(setting) {
		path, name, _ := strings.Cut(item, ":")
		if name == "" {
			name = strings.ReplaceAll(path, ".", "_")
		}
		a := addition{field: path, name: prefix + name}
		if parent, field, ok := strings.Cut(path, "."); ok {
			a.parent, a.field = parent, field
		}
		list = append(list, a)
	}
	return list
}

// in returns the addition's field of an event. Its schema is nil if the event has no such field.
func (a addition) in(event data.Datum) data.Datum {
	parents := []string{a.parent}
	if a.parent == "" {
		if field, found := event.Field(a.field); found {
			return field
		}
		parents = []string{"source", "transaction"}
	}
	for _, name := range parents {
		parent, _ := event.Field(name)
		if field, found := parent.Field(a.field); found {
			return field
		}
		if parent.Schema != nil && parent.Schema.Index(a.field) >= 0 { // the parent is null
			return data.Datum{Schema: parent.Schema.Fields[parent.Schema.Index(a.field)].Schema}
		}
	}
	return data.Datum{}
}

var (
	optionalString = &data.Schema{Type: data.TypeString, Optional: true}
	errNoSchema    = errors.New("a change event needs its schema: use a converter with schemas")
)

// Apply implements plugin.Transform.
func (u *unwrap) Apply(r *plugin.Record, arena *data.Arena) (keep bool, err error) {
	event := r.Value
	op := Operation(event)
	switch {
	case event.Value.IsNull():
		return u.keepsTombstones, nil
	case op == "":
		return true, nil
	case event.Schema == nil:
		return false, errNoSchema
	case op == "t" || op == "m" || op == "d" && u.deletes == "drop":
		return false, nil
	}
	row, _ := event.Field("after")
	if op == "d" {
		row, _ = event.Field("before")
	}
	for _, a := range u.headers {
		if field := a.in(event); field.Schema != nil {
			r.Headers = append(r.Headers, plugin.Header{Name: a.name, Datum: field})
		}
	}
	if topic, _ := row.Field(u.routeBy); u.routeBy != "" && topic.Value.Text() != "" {
		r.Topic = topic.Value.Text()
	}
	switch {
	case op == "d" && u.deletes == "none":
		r.Value = data.Datum{}
	case op == "d" && u.deletes == "tombstone", row.Value.Kind() != data.KindStruct:
		r.Value = data.Datum{Schema: row.Schema}
	default:
		r.Value, err = u.flatten(event, row, op == "d", arena)
	}
	return err == nil, err
}

func (u *unwrap) flatten(event, row data.Datum, deleted bool, arena *data.Arena) (data.Datum, error) {
	shape, err := u.shapes.get(event.Schema, func() (*unwrapped, error) { return u.shapeOf(event, row.Schema) })
	if err != nil {
		return data.Datum{}, err
	}
	if len(row.Schema.Fields) != shape.width {
		return data.Datum{}, errors.New("the fields before and after of a change event have different schemas")
	}
	values := append(arena.Values(len(shape.schema.Fields))[:0], row.Value.Items()...)
	for i := range values {
		if u.usesDefaults && values[i].IsNull() {
			values[i] = row.Schema.Fields[i].Schema.Default
		}
	}
	if u.deletes == "rewrite" && deleted {
		values = append(values, data.String("true"))
	} else if u.deletes == "rewrite" {
		values = append(values, data.String("false"))
	}
	for _, a := range shape.added {
		values = append(values, a.in(event).Value)
	}
	return data.Datum{Schema: shape.schema, Value: data.Struct(values)}, nil
}

func (u *unwrap) shapeOf(event data.Datum, row *data.Schema) (*unwrapped, error) {
	shape := &unwrapped{schema: withOptional(row, false), width: len(row.Fields)}
	fields := slices.Clone(row.Fields)
	if u.deletes == "rewrite" {
		fields = append(fields, data.Field{Name: "__deleted", Schema: optionalString})
	}
	for _, a := range u.fields {
		if s := a.in(event).Schema; s != nil {
			s = withOptional(s, true)
			if a.parent == "before" || a.parent == "after" {
				s.Default = data.Value{} // null means that the event has no such row
			}
			fields, shape.added = append(fields, data.Field{Name: a.name, Schema: s}), append(shape.added, a)
		}
	}
	shape.schema.Fields = fields
	for i, f := range fields {
		if shape.schema.Index(f.Name) != i {
			return nil, fmt.Errorf("the row already has a field %q", f.Name)
		}
	}
	return shape, nil
}
