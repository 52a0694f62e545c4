package pgvalue

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// Session has the run-time parameters on which the text of values depends, besides those that every
// connection of package postgres sets.
var Session = map[string]string{"IntervalStyle": "iso_8601", "bytea_output": "hex", "extra_float_digits": "3"}

// The names of Debezium's logical types, other than those of dates and times.
const (
	// JSONName is a string that holds a JSON document.
	JSONName = "io.debezium.data.Json"
	// EnumName is a string with the parameter "allowed".
	EnumName            = "io.debezium.data.Enum"
	uuidName            = "io.debezium.data.Uuid"
	xmlName             = "io.debezium.data.Xml"
	ltreeName           = "io.debezium.data.Ltree"
	tsvectorName        = "io.debezium.data.Tsvector"
	bitsName            = "io.debezium.data.Bits"
	pointName           = "io.debezium.data.geometry.Point"
	variableDecimalName = "io.debezium.data.VariableScaleDecimal"
	// bitStringName is a string of the digits 0 and 1. Debezium has no such type.
	bitStringName = "polylog.data.BitString"
)

// Type is a column's type. A domain is described by its base type.
type Type struct {
	// Name is the name in pg_type, and empty for enums, arrays and types that users have defined.
	Name string
	// Modifier is the length or precision, as in pg_attribute.atttypmod.
	Modifier int32
	// Labels are those of an enum, which IsEnum marks.
	IsEnum bool
	Labels []string
	// Element is set for an array.
	Element *Type
}

// Modes holds the values of Debezium's settings that choose between mappings.
type Modes struct {
	Decimal, Time, Interval, Binary, Hstore, Varbit string
	MoneyDigits                                     int
	// Unknown maps types without a mapping to the bytes of their text.
	Unknown bool
	// Placeholder stands for a value that the database did not send.
	Placeholder string
}

// Parser converts a value's text. The result may point into the text or the arena. It is null for a
// value that the schema cannot express, such as NaN as a decimal. It is also valid together with
// ErrNullItem or ErrMonths. Errors do not quote the text.
type Parser func(text []byte, arena *data.Arena) (data.Value, error)

// Mapping is how the values of one type appear in records.
type Mapping struct {
	// Schema is not optional and has no default.
	Schema data.Schema
	Parse  Parser
	// Zero fills a required column that the database does not send, as in a deleted row.
	Zero data.Value
	// Unavailable stands for a large value that an update has left unchanged.
	Unavailable data.Value
	// DropsZeros says that bit strings which differ only in leading zeros get the same value.
	DropsZeros bool
	// computed is the text of the default that a schema shows if a function computes the real one.
	computed string
}

// The errors that accompany a valid but inexact value.
var (
	ErrNullItem = errors.New("an item of the array does not fit its schema, and is null")
	ErrMonths   = errors.New("the months of an interval count as 30.4375 days")
)

var errSyntax = errors.New("the value has an unknown format")

// Mapping returns the mapping of a type, or nil if columns of that type are left out.
func (m *Modes) Mapping(t *Type) *Mapping {
	mapping := m.known(t)
	if mapping == nil && m.Unknown {
		mapping = m.binary(func(text []byte, _ *data.Arena) (data.Value, error) { return data.Bytes(text), nil })
	}
	if mapping != nil && mapping.Unavailable.IsNull() {
		mapping.Unavailable = Placeholder(&mapping.Schema, m.Placeholder)
	}
	return mapping
}

func (m *Modes) known(t *Type) *Mapping {
	switch {
	case t.Element != nil:
		return m.array(t.Element)
	case t.IsEnum:
		mapping := textual(EnumName, "")
		mapping.Schema.Parameters = []data.Parameter{{Name: "allowed", Value: strings.Join(t.Labels, ",")}}
		return mapping
	}
	switch t.Name {
	case "bool":
		return boolean()
	case "int2":
		return newMapping(data.TypeInt16, "", parseInt, "0")
	case "int4":
		return newMapping(data.TypeInt32, "", parseInt, "0")
	case "int8", "oid":
		return newMapping(data.TypeInt64, "", parseInt, "0")
	case "float4":
		return newMapping(data.TypeFloat32, "", floatParser(32), "0")
	case "float8":
		return newMapping(data.TypeFloat64, "", floatParser(64), "0")
	case "numeric":
		return m.numeric(t.Modifier)
	case "money":
		return m.money()
	case "json", "jsonb":
		return textual(JSONName, "{}")
	case "uuid":
		return textual(uuidName, "00000000-0000-0000-0000-000000000000")
	case "xml":
		return textual(xmlName, "")
	case "ltree":
		return textual(ltreeName, "")
	case "tsvector":
		return textual(tsvectorName, "")
	case "bytea":
		return m.binary(parseBytea)
	case "bit", "varbit":
		return m.bits(t)
	case "point":
		return point()
	case "hstore":
		return m.hstore()
	case "text", "varchar", "bpchar", "char", "name", "citext", "inet", "cidr", "macaddr", "macaddr8",
		"int4range", "int8range", "numrange", "tsrange", "tstzrange", "daterange",
		// Debezium has structures for these. Their text loses nothing.
		"box", "circle", "line", "lseg", "path", "polygon", "geometry", "geography", "vector", "halfvec", "sparsevec", "isbn":
		return textual("", "")
	}
	return m.temporal(t)
}

// newMapping returns a mapping whose zero value has the given text. A logical type has version 1.
func newMapping(t data.Type, name string, parse Parser, zero string) *Mapping {
	mapping := &Mapping{Schema: data.Schema{Type: t, Name: name}, Parse: parse, computed: zero}
	if name != "" {
		mapping.Schema.Version = 1
	}
	mapping.Zero, _ = parse([]byte(zero), new(data.Arena))
	return mapping
}

func textual(name, computed string) *Mapping {
	mapping := newMapping(data.TypeString, name, parseString, "")
	mapping.computed = computed
	return mapping
}

func parseString(text []byte, _ *data.Arena) (data.Value, error) { return data.StringOf(text), nil }

func boolean() *Mapping {
	return newMapping(data.TypeBoolean, "", func(text []byte, _ *data.Arena) (data.Value, error) {
		return data.Bool(len(text) > 0 && (text[0] == 't' || text[0] == '1')), nil
	}, "f")
}

// view returns bytes as a string that shares their memory.
func view(text []byte) string { return data.StringOf(text).Text() }

func parseInt(text []byte, _ *data.Arena) (data.Value, error) {
	n, err := strconv.ParseInt(view(text), 10, 64)
	if err != nil {
		return data.Value{}, errSyntax
	}
	return data.Int(n), nil
}

func floatParser(width int) Parser {
	return func(text []byte, _ *data.Arena) (data.Value, error) {
		f, err := strconv.ParseFloat(view(text), width)
		if err != nil && !math.IsInf(f, 0) { // a numeric can exceed every float
			return data.Value{}, errSyntax
		}
		return data.Float(f), nil
	}
}

func parseBytea(text []byte, arena *data.Arena) (data.Value, error) {
	digits, ok := strings.CutPrefix(view(text), `\x`)
	decoded := arena.Copy(text[:len(digits)/2])
	if _, err := hex.Decode(decoded, text[len(text)-len(digits):]); err != nil || !ok {
		return data.Value{}, errSyntax
	}
	return data.Bytes(decoded), nil
}

// binary returns the mapping of the bytes that parse returns.
func (m *Modes) binary(parse Parser) *Mapping {
	var encode func(dst, src []byte) []byte
	switch m.Binary {
	case "base64":
		encode = base64.StdEncoding.AppendEncode
	case "base64-url-safe":
		encode = base64.URLEncoding.AppendEncode
	case "hex":
		encode = hex.AppendEncode
	default:
		return &Mapping{Schema: data.Schema{Type: data.TypeBytes}, Parse: parse, Zero: data.Bytes(nil), computed: noDefault}
	}
	return &Mapping{
		Schema:   data.Schema{Type: data.TypeString},
		Zero:     data.String(""),
		computed: noDefault,
		Parse: func(text []byte, arena *data.Arena) (data.Value, error) {
			v, err := parse(text, arena)
			return data.StringOf(encode(nil, v.Bytes())), err
		},
	}
}

// noDefault, as Mapping.computed, means that a schema of the type shows no default at all.
const noDefault = "\x00"

// Default returns the default that a schema shows for a column's default expression, or null. As in
// Debezium, a constant gives its value, a function call gives the type's zero, and all else gives none.
func (m *Mapping) Default(expression string) data.Value {
	if m.computed == noDefault || m.Schema.Type == data.TypeStruct {
		return data.Value{}
	}
	text, isConstant := Constant(expression)
	if !isConstant {
		name, _, isCall := strings.Cut(expression, "(")
		isKeyword := strings.HasPrefix(expression, "CURRENT_") || strings.HasPrefix(expression, "LOCALTIME")
		if !isKeyword && (!isCall || name == "" || strings.ContainsAny(name, " :")) {
			return data.Value{}
		}
		text = m.computed
	}
	v, _ := m.Parse([]byte(text), new(data.Arena))
	return v
}

// Constant returns the text of a column's default expression that is a number, a boolean, or a quoted string with a cast.
func Constant(expression string) (text string, ok bool) {
	if quoted, ok := strings.CutPrefix(expression, "'"); ok {
		end := strings.LastIndexByte(quoted, '\'')
		return strings.ReplaceAll(quoted[:max(end, 0)], "''", "'"), end >= 0
	}
	_, err := strconv.ParseFloat(expression, 64)
	return expression, err == nil || expression == "true" || expression == "false"
}
