package data

import "strconv"

// Type is the type that a schema describes.
type Type uint8

// The types. All integer types have values of KindInt, and both float types of KindFloat.
const (
	TypeInt8 Type = iota + 1
	TypeInt16
	TypeInt32
	TypeInt64
	TypeFloat32
	TypeFloat64
	TypeBoolean
	TypeString
	TypeBytes
	TypeArray
	TypeMap
	TypeStruct
)

var typeNames = [...]string{
	"unknown", "int8", "int16", "int32", "int64", "float", "double", "boolean", "string", "bytes", "array", "map", "struct",
}

// String returns the type's name in the schemas of Connect's JSON converter.
func (t Type) String() string { return typeNames[t] }

// TypeNamed is the inverse of Type.String. It returns 0 for an unknown name.
func TypeNamed(name string) Type {
	for t := TypeInt8; t <= TypeStruct; t++ {
		if typeNames[t] == name {
			return t
		}
	}
	return 0
}

// Kind returns the kind of the type's values.
func (t Type) Kind() Kind {
	return [...]Kind{
		KindNull, KindInt, KindInt, KindInt, KindInt, KindFloat, KindFloat, KindBool, KindString, KindBytes, KindArray, KindMap, KindStruct,
	}[t]
}

// The names of Connect's logical types. Their values are those of the underlying type.
const (
	// DecimalName is TypeBytes: the unscaled number in big-endian two's complement. See Schema.Scale.
	DecimalName = "org.apache.kafka.connect.data.Decimal"
	// DateName is TypeInt32: days since 1970.
	DateName = "org.apache.kafka.connect.data.Date"
	// TimeName is TypeInt32: milliseconds since midnight.
	TimeName = "org.apache.kafka.connect.data.Time"
	// TimestampName is TypeInt64: milliseconds since 1970.
	TimestampName = "org.apache.kafka.connect.data.Timestamp"
)

// The parameters of a decimal. The precision is optional.
const (
	ScaleParameter     = "scale"
	PrecisionParameter = "connect.decimal.precision"
)

// Schema describes values. Schemas form no cycles.
type Schema struct {
	Type     Type
	Optional bool
	// Name is a struct's name or a logical type. Version is 0 if the schema has none.
	Name    string
	Version int
	Doc     string
	// Parameters are written in this order.
	Parameters []Parameter
	// Default is null if the schema has no default.
	Default Value
	// Fields belong to a struct.
	Fields []Field
	// Key is the schema of a map's keys. Element is that of a map's values or an array's items.
	Key, Element *Schema
}

// Parameter is a property of a schema.
type Parameter struct{ Name, Value string }

// Field is a field of a struct.
type Field struct {
	Name   string
	Schema *Schema
}

// Index returns the position of a struct's field, or -1.
func (s *Schema) Index(name string) int {
	for i := range s.Fields {
		if s.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// Parameter returns the value of a parameter, or "".
func (s *Schema) Parameter(name string) string {
	for _, p := range s.Parameters {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// Scale returns the number of a decimal's digits after the point.
func (s *Schema) Scale() int {
	scale, _ := strconv.Atoi(s.Parameter(ScaleParameter))
	return scale
}

// Datum is a value with its schema, which is nil for data that has none.
type Datum struct {
	Schema *Schema
	Value  Value
}

// Field returns a field of a struct, or the entry of a map with string keys. It returns false if
// there is no such field, and for all other kinds.
func (d Datum) Field(name string) (Datum, bool) {
	items := d.Value.Items()
	switch d.Value.Kind() {
	case KindStruct:
		if i := d.Schema.Index(name); i >= 0 {
			return Datum{d.Schema.Fields[i].Schema, items[i]}, true
		}
	case KindMap:
		for i := 0; i < len(items); i += 2 {
			if items[i].Kind() != KindString || items[i].Text() != name {
				continue
			}
			if d.Schema == nil {
				return Datum{Value: items[i+1]}, true
			}
			return Datum{d.Schema.Element, items[i+1]}, true
		}
	default:
	}
	return Datum{}, false
}
