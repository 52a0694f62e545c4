// Package transform has the general transforms and the predicates of Kafka Connect.
//
// A transform of fields works on a struct, whose schema it changes too, or on a map without a schema.
// It leaves a null key or value alone, so tombstones pass.
package transform

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const javaPackage = "org.apache.kafka.connect.transforms."

// maxCachedSchemas bounds the schemas for which a transform keeps the changed one.
const maxCachedSchemas = 4096

// Classes returns the general transforms.
func Classes() []*plugin.TransformClass {
	return slices.Concat(
		[]*plugin.TransformClass{
			routerClass(), valueToKeyClass(), filterClass(), timestampRouterClass(), insertHeaderClass(), dropHeadersClass(),
		},
		extractClasses(), insertClasses(), replaceClasses(), maskClasses(),
		hoistClasses(), flattenClasses(), metadataClasses(), castClasses(), timestampClasses(),
	)
}

// function is a transform that is one function.
type function func(r *plugin.Record, arena *data.Arena) (bool, error)

func (f function) Apply(r *plugin.Record, arena *data.Arena) (bool, error) { return f(r, arena) }

// change returns a new key or value for one that is not null.
type change func(d data.Datum, r *plugin.Record, arena *data.Arena) (data.Datum, error)

// keyAndValue returns the classes NAME$Key and NAME$Value.
func keyAndValue(
	name, doc string, settings []plugin.Setting, newChange func(*plugin.Config) (change, error),
) (classes []*plugin.TransformClass) {
	for _, part := range []string{"Key", "Value"} {
		classes = append(classes, &plugin.TransformClass{
			Names: []string{javaPackage + name + "$" + part}, Doc: doc, Settings: append(slices.Clip(settings), defaultsSetting()),
			New: func(config *plugin.Config) (plugin.Transform, error) {
				apply, err := newChange(config)
				return function(func(r *plugin.Record, arena *data.Arena) (_ bool, err error) {
					d := &r.Value
					if part == "Key" {
						d = &r.Key
					}
					if !d.Value.IsNull() {
						*d, err = apply(*d, r, arena)
					}
					return true, err
				}), err
			},
		})
	}
	return classes
}

const defaultsName = "replace.null.with.default"

func defaultsSetting() plugin.Setting {
	return plugin.Setting{
		Name:    defaultsName,
		Type:    plugin.Boolean,
		Default: "false",
		Doc:     "A null field that has a default gets that default. Kafka Connect's default is `true`.",
	}
}

// valueOf returns a field's value, or with defaults its default in place of null.
func valueOf(field data.Datum, defaults bool) data.Value {
	if defaults && field.Value.IsNull() && field.Schema != nil {
		return field.Schema.Default
	}
	return field.Value
}

// checkFields returns an error unless a key or value is a struct, or a map without a schema.
func checkFields(d data.Datum) error {
	if kind := d.Value.Kind(); kind != data.KindStruct && (kind != data.KindMap || d.Schema != nil) {
		return fmt.Errorf("the transform needs a struct or a JSON object, and got the kind %s: check the converter", kind)
	}
	return nil
}

// fieldOf returns a field. Only a struct's schema can lack it: a map gives null.
func fieldOf(d data.Datum, name string, defaults bool) (data.Datum, error) {
	if err := checkFields(d); err != nil {
		return d, err
	}
	field, found := d.Field(name)
	if !found && d.Schema != nil {
		return d, fmt.Errorf("there is no field %q", name)
	}
	return data.Datum{Schema: field.Schema, Value: valueOf(field, defaults)}, nil
}

// cache holds what a transform has derived from each schema.
type cache[T any] map[*data.Schema]T

func (c cache[T]) get(s *data.Schema, derive func() (T, error)) (derived T, err error) {
	derived, known := c[s]
	if known {
		return derived, nil
	}
	if len(c) >= maxCachedSchemas {
		clear(c)
	}
	derived, err = derive()
	if err == nil {
		c[s] = derived
	}
	return derived, err
}

// withFields returns a copy of a struct's schema with other fields, or an error if two have the same name.
func withFields(s *data.Schema, fields []data.Field) (*data.Schema, error) {
	changed := *s
	changed.Fields, changed.Default = fields, data.Value{}
	for i, f := range fields {
		if changed.Index(f.Name) != i {
			return nil, fmt.Errorf("the result would have two fields named %q", f.Name)
		}
	}
	return &changed, nil
}
