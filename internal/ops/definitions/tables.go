package definitions

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// ObjectOf converts a field table to a JSON object, as RabbitMQ does. Other types become the
// nearest JSON type.
func ObjectOf(t field.Table) map[string]any {
	o := map[string]any{}
	for name, v := range t.All() {
		o[string(name)] = plain(v)
	}
	return o
}

func plain(v field.Value) any {
	if n, ok := v.Int(); ok {
		return n
	}
	if b, ok := v.Bool(); ok {
		return b
	}
	if f, ok := v.Float(); ok {
		return f
	}
	if sec, ok := v.Timestamp(); ok {
		return sec
	}
	switch v.Tag {
	case field.TagTable:
		return ObjectOf(field.Table(v.Raw))
	case field.TagArray:
		items := []any{}
		for e := range v.Elements() {
			items = append(items, plain(e))
		}
		return items
	case field.TagDecimal:
		return float64(int32(binary.BigEndian.Uint32(v.Raw[1:]))) / math.Pow10(int(v.Raw[0]))
	case field.TagVoid:
		return nil
	}
	if utf8.Valid(v.Raw) {
		return string(v.Raw)
	}
	return base64.StdEncoding.EncodeToString(v.Raw)
}

// Arguments is a JSON object that decodes integers without loss.
type Arguments map[string]any

// UnmarshalJSON implements json.Unmarshaler. Some tools write an empty list for
// an empty object.
func (a *Arguments) UnmarshalJSON(b []byte) error {
	if bytes.Equal(bytes.TrimSpace(b), []byte("[]")) {
		*a = nil
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return d.Decode((*map[string]any)(a))
}

// rawObject is a JSON object whose values are left as they are.
type rawObject map[string]json.RawMessage

// UnmarshalJSON implements json.Unmarshaler; see Arguments.
func (o *rawObject) UnmarshalJSON(b []byte) error {
	if bytes.Equal(bytes.TrimSpace(b), []byte("[]")) {
		*o = nil
		return nil
	}
	return json.Unmarshal(b, (*map[string]json.RawMessage)(o))
}

// Flag is a boolean that some tools write as a string.
type Flag bool

// UnmarshalJSON implements json.Unmarshaler.
func (f *Flag) UnmarshalJSON(b []byte) error {
	switch string(b) {
	case "true", `"true"`:
		*f = true
	case "false", `"false"`, "null", `""`:
		*f = false
	default:
		return fmt.Errorf("%s is neither true nor false", b)
	}
	return nil
}
