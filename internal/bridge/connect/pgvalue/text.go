package pgvalue

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// logicalColumns has the column types of logical types.
var logicalColumns = map[string]string{
	data.DateName:            "date",
	dateName:                 "date",
	isoDateName:              "date",
	data.TimeName:            "time",
	milliTimeName:            "time",
	microTimeName:            "time",
	nanoTimeName:             "time",
	isoTimeName:              "time",
	zonedTimeName:            "timetz",
	data.TimestampName:       "timestamp",
	milliTimestampName:       "timestamp",
	microTimestampName:       "timestamp",
	nanoTimestampName:        "timestamp",
	isoTimestampName:         "timestamp",
	zonedTimestampName:       "timestamptz",
	durationName:             "interval",
	intervalName:             "interval",
	data.AvroMicrosName:      "timestamp",
	data.AvroLocalMicrosName: "timestamp",
	data.DecimalName:         "numeric",
	variableDecimalName:      "numeric",
	JSONName:                 "jsonb",
	uuidName:                 "uuid",
	xmlName:                  "xml",
	tsvectorName:             "tsvector",
	bitsName:                 "varbit",
	bitStringName:            "varbit",
	pointName:                "point",
}

var plainColumns = [...]string{
	data.TypeInt8: "smallint", data.TypeInt16: "smallint", data.TypeInt32: "integer", data.TypeInt64: "bigint",
	data.TypeFloat32: "real", data.TypeFloat64: "double precision", data.TypeBoolean: "boolean", data.TypeString: "text",
	data.TypeBytes: "bytea", data.TypeArray: "jsonb", data.TypeMap: "jsonb", data.TypeStruct: "jsonb",
}

// maxBits is the longest that PostgreSQL lets a column of the type bit be.
const maxBits = 80 << 20

// ColumnType returns the SQL type of a new column for a schema's values. It has no text from the schema.
func ColumnType(s *data.Schema) string {
	if s.Type == data.TypeArray {
		if element := ColumnType(s.Element); s.Element.Type != data.TypeArray && (element != "jsonb" || s.Element.Name == JSONName) {
			return element + "[]"
		}
	} else if length, err := strconv.Atoi(s.Parameter("length")); s.Name == bitsName && err == nil && length > 0 && length <= maxBits {
		return fmt.Sprintf("bit(%d)", length) // the value has no leading zeros, which this type restores
	} else if name := logicalColumns[s.Name]; name != "" {
		return name
	}
	return plainColumns[s.Type]
}

// mayBeEmpty are the types of logicalColumns that read empty text, and the unnamed ones.
var mayBeEmpty = []string{"xml", "tsvector", "varbit", ""}

// AppendText appends a value that is not null as PostgreSQL reads it into a column of the given type.
// Errors do not quote the value.
func AppendText(dst []byte, d data.Datum, column *Type) ([]byte, error) {
	v := d.Value
	if d.Schema != nil && d.Schema.Name != "" && !keepsRawValue(v, column) {
		if v.Kind() == data.KindString && v.Text() == "" &&
			logicalColumns[d.Schema.Name] == column.Name && !slices.Contains(mayBeEmpty, column.Name) {
			return nil, errors.New("the value is empty, as a null is in Protobuf if the source's converter has optional.for.nullables=false")
		}
		if text, known := appendLogical(dst, d, column); known {
			return text, nil
		}
	}
	switch kind := v.Kind(); {
	case column.Name == "hstore" && (kind == data.KindMap || strings.HasPrefix(v.Text(), "{")):
		return appendHstore(dst, d)
	case kind == data.KindBool && (column.Name == "bit" || column.Name == "varbit"):
		if v.Bool() {
			return append(dst, '1'), nil
		}
		return append(dst, '0'), nil
	case kind == data.KindBool:
		return strconv.AppendBool(dst, v.Bool()), nil
	case kind == data.KindInt:
		return strconv.AppendInt(dst, v.Int(), 10), nil
	case kind == data.KindFloat:
		return appendFloat(dst, d, column), nil
	case kind == data.KindString && column.Name == "numeric":
		for text, word := range notFinite {
			if word == v.Text() {
				return append(dst, text...), nil
			}
		}
		return append(dst, v.Bytes()...), nil
	case kind == data.KindBytes && column.Name == "bytea":
		return hex.AppendEncode(append(dst, `\x`...), v.Bytes()), nil
	case kind == data.KindString && column.Name == "bytea":
		return append(dst, strings.ReplaceAll(v.Text(), `\`, `\\`)...), nil
	case kind == data.KindString, kind == data.KindBytes:
		return append(dst, v.Bytes()...), nil
	case kind == data.KindArray && column.Element != nil:
		return appendArray(dst, d, column.Element)
	}
	return convert.AppendJSON(dst, d)
}

// plainNumberColumns are the types that read no exponent. The integers also read no point, as in 1.0.
var plainNumberColumns = []string{"int2", "int4", "int8", "oid", "money"}

func appendFloat(dst []byte, d data.Datum, column *Type) []byte {
	if slices.Contains(plainNumberColumns, column.Name) {
		d.Value = d.Value.Narrowed()
	}
	if digits := d.Value.Digits(); digits != "" {
		return append(dst, digits...)
	}
	width := 64
	if d.Schema != nil && d.Schema.Type == data.TypeFloat32 {
		width = 32
	}
	return strconv.AppendFloat(dst, d.Value.Float(), 'f', -1, width)
}

// appendLogical returns false if the value's text does not depend on its logical type.
func appendLogical(dst []byte, d data.Datum, column *Type) ([]byte, bool) {
	v := d.Value
	switch name := d.Schema.Name; name {
	case data.DecimalName:
		return data.AppendDecimal(dst, v.Bytes(), d.Schema.Scale()), true
	case variableDecimalName:
		scale, _ := d.Field("scale")
		value, _ := d.Field("value")
		return data.AppendDecimal(dst, value.Value.Bytes(), int(scale.Value.Int())), true
	case pointName:
		x, _ := d.Field("x")
		y, _ := d.Field("y")
		return fmt.Appendf(dst, "(%v,%v)", x.Value.Float(), y.Value.Float()), true
	case bitsName:
		return appendBits(dst, v.Bytes(), column), true
	case durationName:
		return append(strconv.AppendInt(dst, v.Int(), 10), " microseconds"...), true
	case data.DateName, dateName:
		return appendInstant(dst, v.Int(), lastDay, firstDay, time.Unix(v.Int()*secondsPerDay, 0), "-01-02"), true
	case data.TimeName, milliTimeName, microTimeName, nanoTimeName:
		clock := time.Duration(v.Int()) * units[name]
		return time.Unix(0, int64(clock)).UTC().AppendFormat(fmt.Appendf(dst, "%02d", clock/time.Hour), ":04:05.999999999"), true
	case data.TimestampName, milliTimestampName, microTimestampName, nanoTimestampName, data.AvroMicrosName, data.AvroLocalMicrosName:
		unit := units[name]
		last, first := infinities(unit)
		perSecond := int64(time.Second / unit)
		t := time.Unix(v.Int()/perSecond, v.Int()%perSecond*int64(unit))
		return appendInstant(dst, v.Int(), last, first, t, "-01-02 15:04:05.999999999"), true
	case isoDateName, isoTimestampName, zonedTimestampName:
		return appendISO(dst, v.Text()), true
	}
	return dst, false
}

// appendInstant appends t, or an infinity if the count n, which t comes from, is last or first.
func appendInstant(dst []byte, n, last, first int64, t time.Time, layout string) []byte {
	t = t.UTC()
	switch {
	case n >= last:
		return append(dst, "infinity"...)
	case n <= first:
		return append(dst, "-infinity"...)
	case t.Year() < 1:
		return append(t.AppendFormat(fmt.Appendf(dst, "%04d", 1-t.Year()), layout), " BC"...)
	}
	return t.AppendFormat(dst, "2006"+layout)
}

// appendISO rewrites what PostgreSQL does not read of ISO 8601: signed years and the year 0.
func appendISO(dst []byte, text string) []byte {
	switch text {
	case lastISODate, lastISOTimestamp:
		return append(dst, "infinity"...)
	case firstISODate, firstISOTimestamp:
		return append(dst, "-infinity"...)
	}
	s := scanner{text: text}
	negative := s.skip("-")
	if year := s.number(""); !s.failed && (negative || year == 0) {
		return fmt.Appendf(dst, "%04d%s BC", year+1, s.text)
	}
	return append(dst, strings.TrimPrefix(text, "+")...)
}

// appendBits pads a number to the length of a column of type bit. For varbit the length is lost.
func appendBits(dst, number []byte, column *Type) []byte {
	length := 8 * len(number)
	bit := func(i int) byte { return number[i/8] >> (i % 8) & 1 }
	for length > 0 && bit(length-1) == 0 {
		length--
	}
	if column.Name == "bit" {
		dst = append(dst, strings.Repeat("0", max(int(column.Modifier)-length, 0))...)
	}
	for i := length - 1; i >= 0; i-- {
		dst = append(dst, '0'+bit(i))
	}
	return dst
}

func appendArray(dst []byte, d data.Datum, element *Type) (_ []byte, err error) {
	item := data.Datum{}
	if d.Schema != nil {
		item.Schema = d.Schema.Element
	}
	dst = append(dst, '{')
	var text []byte
	for i, v := range d.Value.Items() {
		if i > 0 {
			dst = append(dst, element.delimiter())
		}
		item.Value = v
		switch {
		case v.IsNull():
			dst = append(dst, "NULL"...)
		case v.Kind() == data.KindArray && !strings.HasPrefix(element.Name, "json"):
			dst, err = appendArray(dst, item, element)
		default:
			text, err = AppendText(text[:0], item, element)
			dst = appendQuoted(dst, view(text))
		}
		if err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}

// appendQuoted appends an item of an array or an hstore.
func appendQuoted(dst []byte, text string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(text) {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}

// appendHstore takes a map, or a string with a JSON object.
func appendHstore(dst []byte, d data.Datum) (_ []byte, err error) {
	document := d.Value.Bytes()
	if d.Value.Kind() == data.KindMap {
		if document, err = convert.AppendJSON(nil, d); err != nil {
			return nil, err
		}
	}
	var pairs map[string]*string
	if json.Unmarshal(document, &pairs) != nil {
		return nil, errors.New("an hstore takes only an object whose values are strings or null")
	}
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		dst = append(appendQuoted(dst, key), "=>"...)
		if pairs[key] == nil {
			dst = append(dst, "NULL,"...)
		} else {
			dst = append(appendQuoted(dst, *pairs[key]), ',')
		}
	}
	return dst, nil
}
