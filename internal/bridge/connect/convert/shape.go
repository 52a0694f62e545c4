package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// unionName names the struct that stands for an Avro union. It has an optional field for each branch.
const unionName = "io.confluent.connect.avro.Union"

// maxTypes bounds the types of a registered schema, with each use of a named type counted.
const maxTypes = 100_000

var errTooManyTypes = fmt.Errorf("it has more than %d types", maxTypes)

// nesting detects recursive and oversized schemas.
type nesting[T comparable] struct {
	open  []T
	types int
}

// enter must be followed by leave, also after an error.
func (n *nesting[T]) enter(t T) error {
	recursive := slices.Contains(n.open, t)
	n.open, n.types = append(n.open, t), n.types+1
	if recursive {
		return errRecursive
	}
	if n.types > maxTypes {
		return errTooManyTypes
	}
	return nil
}

func (n *nesting[T]) leave() { n.open = n.open[:len(n.open)-1] }

// shapeMapper translates the types of an Avro or JSON schema.
type shapeMapper struct {
	json bool
	nesting[*schema.Shape]
}

var shapeTypes = map[string]data.Type{
	"boolean": data.TypeBoolean, "int": data.TypeInt32, "long": data.TypeInt64, "float": data.TypeFloat32, "double": data.TypeFloat64,
	"string": data.TypeString, "enum": data.TypeString, "bytes": data.TypeBytes, "fixed": data.TypeBytes,
	"array": data.TypeArray, "map": data.TypeMap, "record": data.TypeStruct,
}

// narrowTypes has the values of connect.type that make a type more precise.
var narrowTypes = map[string]data.Type{"int8": data.TypeInt8, "int16": data.TypeInt16, "float32": data.TypeFloat32}

var logicalNames = map[[2]string]string{
	{"bytes", "decimal"}: data.DecimalName, {"fixed", "decimal"}: data.DecimalName, {"int", "date"}: data.DateName,
	{"int", "time-millis"}: data.TimeName, {"long", "timestamp-millis"}: data.TimestampName,
	{"long", "timestamp-micros"}: data.AvroMicrosName, {"long", "local-timestamp-micros"}: data.AvroLocalMicrosName,
}

var errUntyped = errors.New("a value may have any of several types")

// schemaOf returns a new schema, which the caller may change.
func (m *shapeMapper) schemaOf(shape *schema.Shape) (s *data.Schema, err error) {
	defer m.leave()
	if err := m.enter(shape); err != nil {
		return nil, err
	}
	switch shape.Kind {
	case "union":
		return m.ofUnion(shape)
	case "null":
		return optional(data.TypeString), nil
	case "":
		return nil, errUntyped
	}
	s = annotated(shape)
	switch {
	case isEntryList(shape):
		var entry *data.Schema
		entry, err = m.schemaOf(shape.Element)
		if err == nil {
			s.Type, s.Key, s.Element = data.TypeMap, entry.Fields[0].Schema, entry.Fields[1].Schema
		}
	case s.Type == data.TypeMap:
		s.Key = scalarSchemas[data.KindString]
		fallthrough
	case s.Type == data.TypeArray:
		s.Element, err = m.schemaOf(shape.Element)
	case s.Type == data.TypeStruct:
		s.Fields, err = m.fieldsOf(shape)
	}
	return s, err
}

// isEntryList reports whether a type is a map that is written as an array.
func isEntryList(shape *schema.Shape) bool {
	return shape.Kind == "array" && len(shape.Element.Fields) == 2 && (shape.Element.Connect.MapEntry || shape.Connect.Type == "map")
}

// annotated returns the schema of a type, without its fields and elements.
func annotated(shape *schema.Shape) *data.Schema {
	s := &data.Schema{Type: shapeTypes[shape.Kind], Name: cmp.Or(shape.Connect.Name, shape.Name), Version: shape.Connect.Version}
	if narrow := narrowTypes[shape.Connect.Type]; narrow.Kind() == s.Type.Kind() {
		s.Type = narrow
	}
	for _, p := range shape.Connect.Parameters {
		s.Parameters = append(s.Parameters, data.Parameter{Name: p[0], Value: p[1]})
	}
	if name := logicalNames[[2]string{shape.Kind, shape.Logical}]; name != "" {
		s.Name, s.Version = name, 1
	}
	if s.Name == data.DecimalName && s.Parameters == nil {
		s.Parameters = decimalParameters(strconv.Itoa(shape.Scale), strconv.Itoa(shape.Precision))
	}
	return s
}

func decimalParameters(scale, precision string) []data.Parameter {
	parameters := []data.Parameter{{Name: data.ScaleParameter, Value: cmp.Or(scale, "0")}}
	if precision != "" && precision != "0" {
		parameters = append(parameters, data.Parameter{Name: data.PrecisionParameter, Value: precision})
	}
	return parameters
}

func (m *shapeMapper) fieldsOf(shape *schema.Shape) (fields []data.Field, _ error) {
	for _, f := range shape.Fields {
		s, err := m.schemaOf(f.Shape)
		if err != nil {
			return nil, inField(f.Name, err)
		}
		s.Optional = s.Optional || m.json && !shape.Connect.Indexed
		if f.HasDefault {
			// A default that cannot be read counts as none.
			if d, err := new(avroReader).decode(f.Default, f.Shape, s, new(data.Arena)); err == nil {
				s.Default = d.Value
			}
		}
		fields = append(fields, data.Field{Name: f.Name, Schema: s})
	}
	return fields, nil
}

func (m *shapeMapper) ofUnion(shape *schema.Shape) (*data.Schema, error) {
	union := &data.Schema{Type: data.TypeStruct, Name: unionName}
	for _, branch := range shape.Branches {
		if branch.Kind == "null" {
			union.Optional = true
			continue
		}
		s, err := m.schemaOf(branch)
		if err != nil {
			return nil, err
		}
		_, name := cutName(cmp.Or(branch.Name, branch.Kind))
		union.Fields = append(union.Fields, data.Field{Name: name, Schema: s})
	}
	if len(union.Fields) == 1 {
		only := union.Fields[0].Schema
		only.Optional = only.Optional || union.Optional
		return only, nil
	}
	if m.json {
		return nil, errUntyped
	}
	for _, f := range union.Fields {
		f.Schema.Optional = true
	}
	return union, nil
}
