package convert

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
)

var optionalString, optionalBytes = optional(data.TypeString), optional(data.TypeBytes)

// plainClass returns the class of a converter that has no state.
func plainClass(name, doc string, c Converter, settings ...plugin.Setting) *Class {
	return &Class{
		Names:    []string{name},
		Doc:      doc,
		Settings: append(settings, ignoredSchemasSetting(), plugin.Setting{Name: RegistryURLName, Support: plugin.Ignored}),
		New:      func(*plugin.Config, Side) Converter { return c },
	}
}

// ignoredSchemasSetting is a setting of the JSON converter that many files also give to the others.
func ignoredSchemasSetting() plugin.Setting {
	return plugin.Setting{
		Name:    "schemas.enable",
		Support: plugin.Ignored,
		Doc:     "Only JsonConverter has this setting, and the connector uses another converter.",
	}
}

type stringConverter struct{}

func (stringConverter) Encode(_ context.Context, dst []byte, _ string, d data.Datum) ([]byte, error) {
	return AppendText(dst, d)
}

func (stringConverter) Decode(_ string, raw []byte, _ record.Headers, _ *data.Arena) (data.Datum, error) {
	return data.Datum{Schema: optionalString, Value: data.StringOf(validText(raw))}, nil
}

// validText returns text with U+FFFD in place of invalid UTF-8.
func validText(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	return bytes.ToValidUTF8(text, []byte("\uFFFD"))
}

// AppendText appends a value as Connect's string converter writes it, such as Struct{id=1}. Bytes are
// written in Base64, and dates and times as in ISO 8601.
func AppendText(dst []byte, d data.Datum) (_ []byte, err error) {
	v, err := checked(d.Schema, d.Value, true)
	if err != nil {
		return nil, err
	}
	var s data.Schema
	if d.Schema != nil {
		s = *d.Schema
	}
	switch v.Kind() {
	case data.KindString:
		return append(dst, v.Bytes()...), nil
	case data.KindBytes:
		if s.Name == data.DecimalName {
			return data.AppendDecimal(dst, v.Bytes(), s.Scale()), nil
		}
		return base64.StdEncoding.AppendEncode(dst, v.Bytes()), nil
	case data.KindArray, data.KindMap, data.KindStruct:
		return appendItemsText(dst, &s, v)
	default:
	}
	switch s.Name {
	case data.DateName:
		return time.UnixMilli(v.Int()*msPerDay).UTC().AppendFormat(dst, time.DateOnly), nil
	case data.TimeName:
		return time.UnixMilli(v.Int()).UTC().AppendFormat(dst, "15:04:05.000Z"), nil
	case data.TimestampName:
		return time.UnixMilli(v.Int()).UTC().AppendFormat(dst, "2006-01-02T15:04:05.000Z"), nil
	}
	return jsonStyle{}.append(dst, d.Schema, v)
}

const msPerDay = 24 * 3600 * 1000

func appendItemsText(dst []byte, s *data.Schema, v data.Value) (_ []byte, err error) {
	opening, comma, closing := "[", ", ", "]"
	if v.Kind() == data.KindMap {
		opening, closing = "{", "}"
	} else if v.Kind() == data.KindStruct {
		opening, comma, closing = "Struct{", ",", "}"
	}
	dst = append(dst, opening...)
	separator := ""
	for i, item := range v.Items() {
		of, before, after := s.Element, separator, comma
		switch {
		case v.Kind() == data.KindStruct && item.IsNull():
			continue
		case v.Kind() == data.KindStruct:
			of, before = s.Fields[i].Schema, separator+s.Fields[i].Name+"="
		case v.Kind() == data.KindMap && i%2 == 0:
			of, after = s.Key, "="
		}
		if dst, err = AppendText(append(dst, before...), data.Datum{Schema: of, Value: item}); err != nil {
			return nil, err
		}
		separator = after
	}
	return append(dst, closing...), nil
}

type bytesConverter struct{}

func (bytesConverter) Encode(_ context.Context, dst []byte, _ string, d data.Datum) ([]byte, error) {
	if kind := d.Value.Kind(); kind != data.KindBytes && kind != data.KindString {
		return nil, fmt.Errorf("ByteArrayConverter cannot write a value of the kind %s: choose another converter", kind)
	}
	return append(dst, d.Value.Bytes()...), nil
}

func (bytesConverter) Decode(_ string, raw []byte, _ record.Headers, _ *data.Arena) (data.Datum, error) {
	return data.Datum{Schema: optionalBytes, Value: data.Bytes(raw)}, nil
}

// numberConverter converts big-endian integers of the given number of bytes.
type numberConverter struct {
	size   int
	schema *data.Schema
}

func (c numberConverter) Encode(_ context.Context, dst []byte, _ string, d data.Datum) ([]byte, error) {
	if d.Value.Kind() != data.KindInt || !fits(c.schema.Type, d.Value.Int()) {
		return nil, fmt.Errorf("the value is not an integer of %d bytes", c.size)
	}
	start := len(dst)
	return slices.Delete(binary.BigEndian.AppendUint64(dst, uint64(d.Value.Int())), start, start+8-c.size), nil
}

func (c numberConverter) Decode(_ string, raw []byte, _ record.Headers, _ *data.Arena) (data.Datum, error) {
	if len(raw) != c.size {
		return data.Datum{}, fmt.Errorf("an integer needs %d bytes, and the record has %d", c.size, len(raw))
	}
	n := int64(int8(raw[0]))
	for _, b := range raw[1:] {
		n = n<<8 | int64(b)
	}
	return data.Datum{Schema: c.schema, Value: data.Int(n)}, nil
}

// fits reports whether an integer type can hold n.
func fits(t data.Type, n int64) bool {
	unused := 64 - 8<<(t-data.TypeInt8)
	return n<<unused>>unused == n
}

type headerConverter struct{}

func (headerConverter) Encode(_ context.Context, dst []byte, _ string, d data.Datum) ([]byte, error) {
	if d.Value.Kind() >= data.KindArray {
		return AppendJSON(dst, d)
	}
	return AppendText(dst, d)
}

func (headerConverter) Decode(_ string, raw []byte, _ record.Headers, _ *data.Arena) (data.Datum, error) {
	if utf8.Valid(raw) {
		return data.Datum{Schema: optionalString, Value: data.StringOf(raw)}, nil
	}
	return data.Datum{Schema: optionalBytes, Value: data.Bytes(raw)}, nil
}
