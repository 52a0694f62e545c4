package sqlcases

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
)

const msPerDay = 24 * 60 * 60 * 1000

func encodeProtobuf(prefix []byte, c *schema.Compiled, side Side, v any) ([]byte, error) {
	descriptor, indexes, err := c.Message(side.FullName)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := protojson.Unmarshal(text(toMessage(descriptor, v)), m); err != nil {
		return nil, err
	}
	out := []byte{}
	if side.Name == format.Protobuf {
		out = append(append(out, prefix...), indexes...)
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(out, m)
}

func isWrapper(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/wrappers.proto"
}

// toMessage returns a case's value in Protobuf's JSON form.
func toMessage(m protoreflect.MessageDescriptor, v any) any {
	n, _ := strconv.ParseInt(fmt.Sprint(v), 10, 64) // only times use it
	at := time.UnixMilli(n).UTC()
	switch m.FullName() {
	case "google.protobuf.Timestamp":
		return at.Format(time.RFC3339Nano)
	case "google.type.TimeOfDay":
		return map[string]int{"hours": at.Hour(), "minutes": at.Minute(), "seconds": at.Second(), "nanos": at.Nanosecond()}
	case "google.type.Date":
		year, month, day := time.UnixMilli(n * msPerDay).UTC().Date()
		return map[string]int{"year": year, "month": int(month), "day": day}
	case "confluent.type.Decimal":
		whole, fraction, _ := strings.Cut(fmt.Sprint(v), ".")
		if unscaled, ok := new(big.Int).SetString(whole+fraction, 10); ok {
			return map[string]any{"value": twos.Append(nil, unscaled), "scale": len(fraction)}
		}
	}
	object, isObject := v.(map[string]any)
	if !isObject {
		return v
	}
	out := map[string]any{}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if value, _ := member(object, string(f.Name())); value != nil {
			out[string(f.Name())] = toField(f, value)
		}
	}
	return out
}

func toField(f protoreflect.FieldDescriptor, v any) any {
	object, isObject := v.(map[string]any)
	switch {
	case f.IsMap():
		for key := range object {
			object[key] = toItem(f.MapValue(), object[key])
		}
		return v
	case !f.IsList():
		return toItem(f, v)
	case isObject:
		v = pairs(object)
	}
	list, _ := v.([]any)
	for i := range list {
		list[i] = toItem(f, list[i])
	}
	return v
}

func toItem(f protoreflect.FieldDescriptor, v any) any {
	switch {
	case v == nil && f.Message() != nil:
		return map[string]any{}
	case v == nil: // Protobuf has no null items
		return map[protoreflect.Kind]any{
			protoreflect.StringKind: "", protoreflect.BytesKind: "", protoreflect.BoolKind: false,
			protoreflect.Int32Kind: 0, protoreflect.Int64Kind: 0, protoreflect.DoubleKind: 0,
		}[f.Kind()]
	case f.Message() != nil:
		return toMessage(f.Message(), v)
	case f.Kind() == protoreflect.StringKind:
		return fmt.Sprint(v)
	case f.Kind() == protoreflect.BytesKind:
		return caseBytes(v)
	}
	return v
}

// decodeProtobuf decodes a payload of the schema c, or of PROTOBUF_NOSR if c is nil.
func decodeProtobuf(c *schema.Compiled, side Side, payload []byte) (_ any, err error) {
	if c == nil {
		if c, err = schema.Compile(side.Schema(side.Columns), schema.Options{}); err != nil {
			return nil, err
		}
		payload = append([]byte{0}, payload...)
	}
	descriptor, body, err := c.CutMessage(payload)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := proto.Unmarshal(body, m); err != nil {
		return nil, err
	}
	return fromMessage(m), nil
}

// fromMessage returns a message in the form that cases use.
func fromMessage(m protoreflect.Message) any {
	fields := m.Descriptor().Fields()
	number := func(i int) int64 { return m.Get(fields.Get(i)).Int() }
	switch m.Descriptor().FullName() {
	case "google.protobuf.Timestamp":
		return time.Unix(number(0), number(1)).UnixMilli()
	case "google.type.TimeOfDay":
		return time.Date(1970, 1, 1, int(number(0)), int(number(1)), int(number(2)), int(number(3)), time.UTC).UnixMilli()
	case "google.type.Date":
		return time.Date(int(number(0)), time.Month(number(1)), int(number(2)), 0, 0, 0, 0, time.UTC).UnixMilli() / msPerDay
	case "confluent.type.Decimal":
		return json.Number(fmt.Sprintf("%de%d", twos.Set(new(big.Int), m.Get(fields.Get(0)).Bytes()), -number(2)))
	}
	if isWrapper(m.Descriptor()) {
		return fromItem(fields.Get(0), m.Get(fields.Get(0)))
	}
	object := map[string]any{}
	for i := range fields.Len() {
		if f := fields.Get(i); m.Has(f) || !f.HasPresence() {
			object[string(f.Name())] = fromField(f, m.Get(f))
		}
	}
	return object
}

func fromField(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	if f.IsMap() {
		object := map[string]any{}
		for key, value := range v.Map().Range {
			object[key.String()] = fromItem(f.MapValue(), value)
		}
		return object
	}
	if !f.IsList() {
		return fromItem(f, v)
	}
	list := []any{}
	for i := range v.List().Len() {
		list = append(list, fromItem(f, v.List().Get(i)))
	}
	if f.Message() != nil && strings.HasSuffix(string(f.Message().Name()), "Entry") {
		return fromPairs(list)
	}
	return list
}

func fromItem(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.Message() != nil:
		return fromMessage(v.Message())
	case f.Enum() != nil:
		return string(f.Enum().Values().ByNumber(v.Enum()).Name())
	case f.Kind() == protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(v.Bytes())
	}
	return v.Interface()
}
