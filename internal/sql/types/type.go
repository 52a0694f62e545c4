package types

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is a type without its parameters. The names are stored in plans.
type Kind uint8

// The kinds. Null is the type of the literal NULL, which no column has.
const (
	Null Kind = iota
	Boolean
	Int
	BigInt
	Decimal
	Double
	String
	Bytes
	Date
	Time
	Timestamp
	Array
	Map
	Struct
)

var kindNames = [...]string{
	"NULL", "BOOLEAN", "INTEGER", "BIGINT", "DECIMAL", "DOUBLE", "STRING", "BYTES", "DATE", "TIME", "TIMESTAMP",
	"ARRAY", "MAP", "STRUCT",
}

// String returns the kind's name in SQL.
func (k Kind) String() string { return kindNames[k] }

// MarshalText returns the kind's name.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (k *Kind) UnmarshalText(text []byte) error {
	i := slices.Index(kindNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("unknown type %q", text)
	}
	*k = Kind(i)
	return nil
}

// Type is an SQL type. It is never changed after it is created, so it may be shared.
type Type struct {
	Kind Kind `json:"kind"`
	// Precision is the number of digits of a DECIMAL; Scale of them follow the point.
	Precision int `json:"precision,omitempty"`
	Scale     int `json:"scale,omitempty"`
	// Key is the type of a MAP's keys. Elem is that of its values, or of an ARRAY's elements.
	Key    *Type   `json:"key,omitempty"`
	Elem   *Type   `json:"elem,omitempty"`
	Fields []Field `json:"fields,omitempty"`
}

// Field is a field of a STRUCT, or a column.
type Field struct {
	Name string `json:"name"`
	Type *Type  `json:"type"`
}

// The types without parameters.
var (
	NullType      = &Type{Kind: Null}
	BooleanType   = &Type{Kind: Boolean}
	IntType       = &Type{Kind: Int}
	BigIntType    = &Type{Kind: BigInt}
	DoubleType    = &Type{Kind: Double}
	StringType    = &Type{Kind: String}
	BytesType     = &Type{Kind: Bytes}
	DateType      = &Type{Kind: Date}
	TimeType      = &Type{Kind: Time}
	TimestampType = &Type{Kind: Timestamp}
)

// DecimalOf returns DECIMAL(precision, scale). The caller checks that
// 0 <= scale <= precision <= MaxPrecision.
func DecimalOf(precision, scale int) *Type {
	return &Type{Kind: Decimal, Precision: precision, Scale: scale}
}

// ArrayOf returns ARRAY<elem>.
func ArrayOf(elem *Type) *Type { return &Type{Kind: Array, Elem: elem} }

// MapOf returns MAP<key, value>.
func MapOf(key, value *Type) *Type { return &Type{Kind: Map, Key: key, Elem: value} }

// StructOf returns STRUCT<fields>, and keeps the slice.
func StructOf(fields ...Field) *Type { return &Type{Kind: Struct, Fields: fields} }

// HoldsBytes reports whether the type's values are runs of bytes. All others are numbers.
func (t *Type) HoldsBytes() bool {
	return t.Kind == String || t.Kind == Bytes || t.Nested() || t.Kind == Decimal && t.Precision > SmallPrecision
}

// Nested reports whether the type is an ARRAY, a MAP or a STRUCT.
func (t *Type) Nested() bool { return t.Kind >= Array }

// Numeric reports whether the type is INT, BIGINT, DECIMAL or DOUBLE. Each of these kinds
// converts implicitly to the later ones.
func (t *Type) Numeric() bool { return t.Kind >= Int && t.Kind <= Double }

// FieldIndex returns the position of a STRUCT's field, or -1.
func (t *Type) FieldIndex(name string) int {
	return slices.IndexFunc(t.Fields, func(f Field) bool { return f.Name == name })
}

// Equal reports whether two types are the same, the names and order of their fields included.
func (t *Type) Equal(o *Type) bool {
	if t == nil || o == nil || t == o {
		return t == o
	}
	return t.Kind == o.Kind && t.Precision == o.Precision && t.Scale == o.Scale &&
		t.Key.Equal(o.Key) && t.Elem.Equal(o.Elem) &&
		slices.EqualFunc(t.Fields, o.Fields, func(a, b Field) bool { return a.Name == b.Name && a.Type.Equal(b.Type) })
}

// String returns the type as SQL text, with the names of fields quoted.
func (t *Type) String() string {
	switch t.Kind {
	case Decimal:
		return fmt.Sprintf("DECIMAL(%d, %d)", t.Precision, t.Scale)
	case Array:
		return "ARRAY<" + t.Elem.String() + ">"
	case Map:
		return "MAP<" + t.Key.String() + ", " + t.Elem.String() + ">"
	case Struct:
		fields := make([]string, len(t.Fields))
		for i, f := range t.Fields {
			fields[i] = QuoteName(f.Name) + " " + f.Type.String()
		}
		return "STRUCT<" + strings.Join(fields, ", ") + ">"
	default:
		return t.Kind.String()
	}
}

// QuoteName returns a name in back quotes, as the parser reads it.
func QuoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
