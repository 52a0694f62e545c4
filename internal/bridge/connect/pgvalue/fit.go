package pgvalue

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// This file fits a value to a column whose type is not the one that the value came from.

// keepsRawValue reports whether a column holds a logical type's underlying value. Confluent's sink does not know
// Debezium's logical types, so it creates integer columns for dates and times, and bytea for bit strings.
func keepsRawValue(v data.Value, column *Type) bool {
	switch column.Name {
	case "int2", "int4", "int8":
		return v.Kind() == data.KindInt
	case "bytea":
		return v.Kind() == data.KindBytes
	}
	return false
}

// Widened returns a real for a column of double precision as PostgreSQL casts it, which is also what
// ALTER TABLE makes of the column's old values. It returns other values as they are.
func Widened(d data.Datum, column *Type) data.Datum {
	if column.Name != "float8" || d.Schema == nil || d.Schema.Type != data.TypeFloat32 {
		return d
	}
	return data.Datum{Value: data.Float(float64(float32(d.Value.Float())))}
}

// Rounds reports whether a column would store less than a value, whose text is from AppendText. PostgreSQL
// does that without an error.
func Rounds(d data.Datum, text []byte, column *Type) bool {
	switch column.Name {
	case "float4":
		f := d.Value.Float()
		return d.Schema != nil && d.Schema.Type == data.TypeFloat64 && !math.IsNaN(f) && float64(float32(f)) != f
	case "date":
		colon := bytes.IndexByte(text, ':')
		return colon >= 2 && bytes.ContainsAny(text[colon-2:], "123456789")
	case "timestamp", "timestamptz", "time", "timetz":
		return column.Modifier >= 0 && fractionDigits(text) > int(column.Modifier)
	case "numeric":
		_, scale, isFixed := NumericLimits(column.Modifier)
		return isFixed && fractionDigits(text) > max(scale, 0)
	}
	return false
}

// fractionDigits counts the digits after the point, without zeros at their end.
func fractionDigits(text []byte) (n int) {
	_, fraction, _ := bytes.Cut(text, []byte("."))
	for i := 0; i < len(fraction) && fraction[i] >= '0' && fraction[i] <= '9'; i++ {
		if fraction[i] != '0' {
			n = i + 1
		}
	}
	return n
}

// InZone returns an instant as a zone's clocks show it, for a column without a time zone. It returns other values
// as they are. Debezium's timestamps without a zone are such readings already.
func InZone(d data.Datum, column *Type, zone *time.Location) data.Datum {
	if d.Schema == nil || column.Name != "timestamp" && column.Name != "time" {
		return d
	}
	layout := "2006-01-02 15:04:05.999999999"
	var t time.Time
	switch d.Schema.Name {
	case data.TimeName:
		t, layout = time.UnixMilli(d.Value.Int()), "15:04:05.999"
	case data.TimestampName:
		t = time.UnixMilli(d.Value.Int())
	case data.AvroMicrosName:
		t = time.UnixMicro(d.Value.Int())
	case zonedTimestampName:
		t, _ = time.Parse(time.RFC3339Nano, d.Value.Text()) // an infinity or a signed year gives the year 1
	}
	if year := t.UTC().Year(); year <= 1 || year > 9999 {
		return d
	}
	return data.Datum{Value: data.String(t.In(zone).Format(layout))}
}

// defaultText returns a schema's default as a column of its ColumnType reads it, or nil if there is none.
func defaultText(s *data.Schema) ([]byte, error) {
	if s.Default.IsNull() {
		return nil, nil
	}
	name, isArray := strings.CutSuffix(ColumnType(s), "[]")
	name, length, _ := strings.Cut(strings.TrimSuffix(name, ")"), "(")
	modifier, _ := strconv.ParseInt(length, 10, 32) // only bit has a length
	column := &Type{Name: name, Modifier: int32(modifier)}
	if isArray {
		column = &Type{Element: column}
	}
	return AppendText([]byte{}, data.Datum{Schema: s, Value: s.Default}, column)
}
