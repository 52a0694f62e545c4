package transform

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

func extractClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{
		{Name: "field", Required: true, Doc: "The field's name."},
		{Name: "field.syntax.version", Default: "V1", Values: []string{"V1", "V2"}, Doc: "With `V2`, dots separate the names of nested fields."},
	}
	return keyAndValue("ExtractField", "Replaces the key or value by one of its fields.",
		settings, func(config *plugin.Config) (change, error) {
			path, defaults := []string{config.String("field")}, config.Bool(defaultsName)
			if config.String("field.syntax.version") == "V2" {
				if strings.Contains(path[0], "`") {
					return nil, plugin.Invalid("field", "has a name in backticks, which is not supported: use V1 and one transform for each level")
				}
				path = strings.Split(path[0], ".")
			}
			return func(d data.Datum, _ *plugin.Record, _ *data.Arena) (_ data.Datum, err error) {
				for i := 0; i < len(path) && err == nil && !d.Value.IsNull(); i++ {
					d, err = fieldOf(d, path[i], defaults)
				}
				return d, err
			}, nil
		})
}

// insertion is a field that InsertField adds.
type insertion struct {
	data.Field
	value func(*plugin.Record) data.Value
}

func insertClasses() []*plugin.TransformClass {
	const marks = " With `!` after the name, the field is not optional."
	settings := []plugin.Setting{
		{Name: "topic.field", Doc: "A field for the topic's name." + marks},
		{Name: "partition.field", Doc: "A field for the partition."},
		{Name: "offset.field", Doc: "A field for the offset, in a sink."},
		{Name: "timestamp.field", Doc: "A field for the record's timestamp."},
		{Name: "static.field", Doc: "A field for `static.value`."},
		{Name: "static.value", Doc: "The text of `static.field`."},
	}
	return keyAndValue("InsertField", "Adds fields with constant text or with the record's topic, partition, offset or time.", settings, newInsert)
}

func insertionsOf(config *plugin.Config) (all []insertion) {
	add := func(setting string, s data.Schema, value func(*plugin.Record) (data.Value, bool)) {
		name, required := strings.CutSuffix(strings.TrimSuffix(config.String(setting), "?"), "!")
		s.Optional = !required
		if name != "" {
			all = append(all, insertion{data.Field{Name: name, Schema: &s}, func(r *plugin.Record) data.Value {
				if v, known := value(r); known {
					return v
				}
				return data.Value{}
			}})
		}
	}
	static := data.String(config.String("static.value"))
	add("topic.field", data.Schema{Type: data.TypeString}, func(r *plugin.Record) (data.Value, bool) { return data.String(r.Topic), true })
	add("partition.field", data.Schema{Type: data.TypeInt32}, func(r *plugin.Record) (data.Value, bool) {
		return data.Int(int64(r.Partition)), r.HasPartition
	})
	add("offset.field", data.Schema{Type: data.TypeInt64}, func(r *plugin.Record) (data.Value, bool) {
		return data.Int(r.Offset), r.HasOffset
	})
	add("timestamp.field", data.Schema{Type: data.TypeInt64, Name: data.TimestampName, Version: 1},
		func(r *plugin.Record) (data.Value, bool) { return data.Int(r.Timestamp), r.Timestamp > 0 })
	add("static.field", data.Schema{Type: data.TypeString}, func(*plugin.Record) (data.Value, bool) { return static, true })
	return all
}

func newInsert(config *plugin.Config) (change, error) {
	added, schemas, defaults := insertionsOf(config), cache[*data.Schema]{}, config.Bool(defaultsName)
	switch {
	case len(added) == 0:
		return nil, plugin.Invalid("static.field", "or another field to insert is required")
	case config.String("static.field") != "" && !config.Has("static.value"):
		return nil, plugin.Invalid("static.value", "is required with static.field")
	}
	return func(d data.Datum, r *plugin.Record, arena *data.Arena) (data.Datum, error) {
		if err := checkFields(d); err != nil {
			return d, err
		}
		items := append(arena.Values(len(d.Value.Items()) + 2*len(added))[:0], d.Value.Items()...)
		if d.Schema == nil {
			for _, a := range added {
				items = setEntry(items, a.Name, a.value(r))
			}
			return data.Datum{Value: data.Map(items)}, nil
		}
		s, err := schemas.get(d.Schema, func() (*data.Schema, error) {
			fields := slices.Clone(d.Schema.Fields)
			for _, a := range added {
				fields = append(fields, a.Field)
			}
			return withFields(d.Schema, fields)
		})
		for i, f := range d.Schema.Fields {
			items[i] = valueOf(data.Datum{Schema: f.Schema, Value: items[i]}, defaults)
		}
		for _, a := range added {
			items = append(items, a.value(r))
		}
		return data.Datum{Schema: s, Value: data.Struct(items)}, err
	}, nil
}

// setEntry replaces or appends an entry of a map.
func setEntry(entries []data.Value, name string, v data.Value) []data.Value {
	for i := 0; i < len(entries); i += 2 {
		if entries[i].Text() == name {
			entries[i+1] = v
			return entries
		}
	}
	return append(entries, data.String(name), v)
}

func replaceClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{
		{Name: "exclude", Aliases: []string{"blacklist"}, Type: plugin.List, Doc: "The fields to remove."},
		{Name: "include", Aliases: []string{"whitelist"}, Type: plugin.List, Doc: "If given, the only fields to keep."},
		{Name: "renames", Type: plugin.List, Doc: "Pairs such as `old:new`."},
	}
	return keyAndValue("ReplaceField", "Removes or renames fields.", settings, func(config *plugin.Config) (change, error) {
		t := &replace{
			exclude: config.List("exclude"), include: config.List("include"), renames: map[string]string{},
			defaults: config.Bool(defaultsName), plans: cache[selection]{},
		}
		for _, pair := range config.List("renames") {
			from, to, _ := strings.Cut(pair, ":")
			t.renames[from] = to
			if from == "" || to == "" || strings.Contains(to, ":") {
				return nil, plugin.Invalid("renames", "must list pairs such as old:new")
			}
		}
		return t.apply, nil
	})
}

type replace struct {
	exclude, include []string
	renames          map[string]string
	defaults         bool
	plans            cache[selection]
}

// selection is a changed schema, with the old position of each of its fields.
type selection struct {
	schema *data.Schema
	from   []int
}

// newName returns a field's name in the result, and false if the field is removed.
func (t *replace) newName(name string) (string, bool) {
	return cmp.Or(t.renames[name], name), !slices.Contains(t.exclude, name) && (t.include == nil || slices.Contains(t.include, name))
}

func (t *replace) apply(d data.Datum, _ *plugin.Record, arena *data.Arena) (data.Datum, error) {
	if err := checkFields(d); err != nil {
		return d, err
	}
	old := d.Value.Items()
	items := arena.Values(len(old))[:0]
	if d.Schema == nil {
		for ; len(old) > 0; old = old[2:] {
			if name, keep := t.newName(old[0].Text()); keep {
				items = append(items, data.String(name), old[1])
			}
		}
		return data.Datum{Value: data.Map(items)}, nil
	}
	plan, err := t.plans.get(d.Schema, func() (plan selection, err error) {
		var fields []data.Field
		for i, f := range d.Schema.Fields {
			if name, keep := t.newName(f.Name); keep {
				fields, plan.from = append(fields, data.Field{Name: name, Schema: f.Schema}), append(plan.from, i)
			}
		}
		plan.schema, err = withFields(d.Schema, fields)
		return plan, err
	})
	for _, i := range plan.from {
		items = append(items, valueOf(data.Datum{Schema: d.Schema.Fields[i].Schema, Value: old[i]}, t.defaults))
	}
	return data.Datum{Schema: plan.schema, Value: data.Struct(items)}, err
}

func maskClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{
		{Name: "fields", Type: plugin.List, Required: true, Doc: "The fields to mask."},
		{Name: "replacement", Doc: "The value for strings and numbers. Without it, a field becomes 0, false or empty."},
	}
	return keyAndValue("MaskField", "Overwrites fields.", settings, func(config *plugin.Config) (change, error) {
		names, replacement, defaults := config.List("fields"), config.String("replacement"), config.Bool(defaultsName)
		return func(d data.Datum, _ *plugin.Record, arena *data.Arena) (_ data.Datum, err error) {
			if err := checkFields(d); err != nil {
				return d, err
			}
			items := append(arena.Values(len(d.Value.Items()))[:0], d.Value.Items()...)
			for i := range items {
				name, field := "", data.Datum{Value: items[i]}
				if d.Schema != nil {
					name, field.Schema = d.Schema.Fields[i].Name, d.Schema.Fields[i].Schema
				} else if i%2 == 1 {
					name = items[i-1].Text()
				}
				if !slices.Contains(names, name) {
					continue
				}
				if items[i], err = masked(valueOf(field, defaults), replacement); err != nil {
					return d, fmt.Errorf("field %q: %w", name, err)
				}
			}
			if d.Schema == nil {
				return data.Datum{Value: data.Map(items)}, nil
			}
			return data.Datum{Schema: d.Schema, Value: data.Struct(items)}, nil
		}, nil
	})
}

// masks has the value that hides one of each kind. The bytes are also the decimal 0.
var masks = map[data.Kind]data.Value{
	data.KindBool: data.Bool(false), data.KindInt: data.Int(0), data.KindFloat: data.Float(0), data.KindString: data.String(""),
	data.KindBytes: data.Bytes([]byte{0}), data.KindArray: data.Array(nil), data.KindMap: data.Map(nil),
}

func masked(v data.Value, replacement string) (data.Value, error) {
	switch kind := v.Kind(); {
	case kind == data.KindStruct:
	case kind == data.KindNull || replacement == "":
		return masks[kind], nil
	case kind == data.KindString:
		return data.String(replacement), nil
	case kind == data.KindInt:
		if n, err := strconv.ParseInt(replacement, 10, 64); err == nil {
			return data.Int(n), nil
		}
	case kind == data.KindFloat:
		if f, err := strconv.ParseFloat(replacement, 64); err == nil {
			return data.Float(f), nil
		}
	}
	return v, fmt.Errorf("a value of the kind %s cannot be masked with this replacement", v.Kind())
}
