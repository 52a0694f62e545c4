package transform

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

func hoistClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{{Name: "field", Required: true, Doc: "The field's name."}}
	return keyAndValue("HoistField", "Wraps the key or value in a struct with one field.",
		settings, func(config *plugin.Config) (change, error) {
			name, defaults, schemas := config.String("field"), config.Bool(defaultsName), cache[*data.Schema]{}
			return func(d data.Datum, _ *plugin.Record, arena *data.Arena) (data.Datum, error) {
				if d.Schema == nil {
					return data.Datum{Value: data.Map(append(arena.Values(2)[:0], data.String(name), d.Value))}, nil
				}
				s, err := schemas.get(d.Schema, func() (*data.Schema, error) {
					return &data.Schema{Type: data.TypeStruct, Fields: []data.Field{{Name: name, Schema: d.Schema}}}, nil
				})
				return data.Datum{Schema: s, Value: data.Struct(append(arena.Values(1)[:0], valueOf(d, defaults)))}, err
			}, nil
		})
}

func metadataClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{
		{Name: "schema.name", Doc: "The new name."},
		{Name: "schema.version", Type: plugin.Int, Min: 1, Max: 1<<31 - 1, Doc: "The new version."},
	}
	return keyAndValue("SetSchemaMetadata", "Sets the name or the version of the schema.",
		settings, func(config *plugin.Config) (change, error) {
			name := config.String("schema.name")
			version := int(config.Int("schema.version"))
			defaults := config.Bool(defaultsName)
			schemas := cache[*data.Schema]{}
			if name == "" && version == 0 {
				return nil, plugin.Invalid("schema.name", "or schema.version is required")
			}
			return func(d data.Datum, _ *plugin.Record, arena *data.Arena) (data.Datum, error) {
				if d.Schema == nil {
					return d, errors.New("the transform needs a schema: check the converter")
				}
				s, err := schemas.get(d.Schema, func() (*data.Schema, error) {
					changed := *d.Schema
					changed.Name, changed.Version = cmp.Or(name, changed.Name), cmp.Or(version, changed.Version)
					return &changed, nil
				})
				if defaults && s.Type == data.TypeStruct {
					items := arena.Values(len(s.Fields))
					for i, f := range s.Fields {
						items[i] = valueOf(data.Datum{Schema: f.Schema, Value: d.Value.Items()[i]}, true)
					}
					d.Value = data.Struct(items)
				}
				return data.Datum{Schema: s, Value: d.Value}, err
			}, nil
		})
}

func flattenClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{{Name: "delimiter", Default: ".", Doc: "What joins the names."}}
	return keyAndValue("Flatten", "Replaces nested structs by their fields, with joined names. Arrays stay as they are.",
		settings, func(config *plugin.Config) (change, error) {
			t := &flatten{delimiter: config.String("delimiter"), defaults: config.Bool(defaultsName), schemas: cache[*data.Schema]{}}
			if config.IsEmpty("delimiter") {
				t.delimiter = ""
			}
			return t.apply, nil
		})
}

type flatten struct {
	delimiter string
	defaults  bool
	schemas   cache[*data.Schema]
	// entries and names are reused for each map.
	entries []data.Value
	names   map[string]bool
}

func (t *flatten) apply(d data.Datum, _ *plugin.Record, arena *data.Arena) (data.Datum, error) {
	if err := checkFields(d); err != nil {
		return d, err
	}
	if d.Schema == nil {
		t.entries, t.names = t.entries[:0], map[string]bool{}
		err := t.addEntries("", d.Value)
		return data.Datum{Value: data.Map(append(arena.Values(len(t.entries))[:0], t.entries...))}, err
	}
	s, err := t.schemas.get(d.Schema, func() (*data.Schema, error) {
		return withFields(d.Schema, t.appendFields(nil, "", d.Schema, d.Schema.Optional))
	})
	if err != nil {
		return d, err
	}
	return data.Datum{Schema: s, Value: data.Struct(t.appendValues(arena.Values(len(s.Fields))[:0], d))}, nil
}

// appendFields appends the leaves of a struct. With optional, the struct or one around it may be null.
func (t *flatten) appendFields(dst []data.Field, prefix string, s *data.Schema, optional bool) []data.Field {
	for _, f := range s.Fields {
		leaf := *f.Schema
		leaf.Optional = leaf.Optional || optional
		if leaf.Type == data.TypeStruct {
			dst = t.appendFields(dst, prefix+f.Name+t.delimiter, f.Schema, leaf.Optional)
		} else {
			dst = append(dst, data.Field{Name: prefix + f.Name, Schema: &leaf})
		}
	}
	return dst
}

// appendValues appends the values for appendFields. The struct may be null.
func (t *flatten) appendValues(dst []data.Value, d data.Datum) []data.Value {
	for i, f := range d.Schema.Fields {
		field := data.Datum{Schema: f.Schema}
		if !d.Value.IsNull() {
			field.Value = d.Value.Items()[i]
			field.Value = valueOf(field, t.defaults)
		}
		if f.Schema.Type == data.TypeStruct {
			dst = t.appendValues(dst, field)
		} else {
			dst = append(dst, field.Value)
		}
	}
	return dst
}

func (t *flatten) addEntries(prefix string, object data.Value) error {
	for items := object.Items(); len(items) > 0; items = items[2:] {
		switch name := prefix + items[0].Text(); {
		case items[1].Kind() == data.KindMap:
			if err := t.addEntries(name+t.delimiter, items[1]); err != nil {
				return err
			}
		case t.names[name]:
			return fmt.Errorf("the result would have two fields named %q", name)
		default:
			t.entries, t.names[name] = append(t.entries, data.String(name), items[1]), true
		}
	}
	return nil
}

// conversion gives a field, or a whole key or value, another type.
type conversion struct {
	// to is the new schema, but for being optional.
	to data.Schema
	// convert gets a value that is not null.
	convert func(data.Datum) (data.Value, error)
}

// schemaOf returns the schema for the converted values of another. It keeps a default that can be converted.
func (c conversion) schemaOf(from *data.Schema) *data.Schema {
	s := c.to
	s.Optional = from.Optional
	if !from.Default.IsNull() {
		if v, err := c.convert(data.Datum{Schema: from, Value: from.Default}); err == nil {
			s.Default = v
		}
	}
	return &s
}

// converting returns a change that converts the named fields, or with the name "" the whole key or value.
func converting(fields map[string]conversion, defaults bool) change {
	schemas := cache[*data.Schema]{}
	whole, isWhole := fields[""]
	return func(d data.Datum, _ *plugin.Record, arena *data.Arena) (result data.Datum, err error) {
		if isWhole {
			result.Value, err = whole.convert(d)
		} else {
			err = checkFields(d)
			if err == nil {
				result.Value, err = convertFields(d, fields, defaults, arena)
			}
		}
		if err != nil || d.Schema == nil {
			return result, err
		}
		result.Schema, err = schemas.get(d.Schema, func() (*data.Schema, error) {
			if isWhole {
				return whole.schemaOf(d.Schema), nil
			}
			changed := append([]data.Field(nil), d.Schema.Fields...)
			for i, f := range changed {
				if c, named := fields[f.Name]; named {
					changed[i].Schema = c.schemaOf(f.Schema)
				}
			}
			return withFields(d.Schema, changed)
		})
		return result, err
	}
}

func convertFields(d data.Datum, fields map[string]conversion, defaults bool, arena *data.Arena) (_ data.Value, err error) {
	items := append(arena.Values(len(d.Value.Items()))[:0], d.Value.Items()...)
	for i := range items {
		name, field := "", data.Datum{Value: items[i]}
		if d.Schema != nil {
			name, field.Schema = d.Schema.Fields[i].Name, d.Schema.Fields[i].Schema
		} else if i%2 == 1 {
			name = items[i-1].Text()
		}
		field.Value = valueOf(field, defaults)
		items[i] = field.Value
		if c, named := fields[name]; named && !field.Value.IsNull() {
			if items[i], err = c.convert(field); err != nil {
				return d.Value, fmt.Errorf("field %q: %w", name, err)
			}
		}
	}
	if d.Schema == nil {
		return data.Map(items), nil
	}
	return data.Struct(items), nil
}
