package pgvalue

import (
	"crypto/md5"
	"encoding/base64"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// DefaultPlaceholder is the default of Debezium's setting unavailable.value.placeholder.
const DefaultPlaceholder = "__debezium_unavailable_value"

// Placeholder returns the value of a schema that stands for a value which the database did not send.
// Numbers and booleans are always sent, so theirs is only a filler.
func Placeholder(s *data.Schema, text string) data.Value {
	switch s.Type.Kind() {
	case data.KindString:
		return data.String(text)
	case data.KindBytes:
		return data.Bytes([]byte(text))
	case data.KindMap:
		return data.Map([]data.Value{data.String(text), data.String(text)})
	case data.KindArray:
		return data.Array(placeholderItems(s.Element, text))
	case data.KindStruct:
		fields := make([]data.Value, len(s.Fields))
		for i, f := range s.Fields {
			fields[i] = Placeholder(f.Schema, text)
		}
		return data.Struct(fields)
	case data.KindFloat:
		return data.Float(0)
	case data.KindBool:
		return data.Bool(false)
	default:
		return data.Int(0)
	}
}

// placeholderItems spells the text in the items of an array.
func placeholderItems(element *data.Schema, text string) (items []data.Value) {
	if element.Name == uuidName {
		id := md5.Sum([]byte(text))
		id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80 // version 3, without a namespace
		return []data.Value{data.String(uuid.UUID(id).String())}
	}
	for _, c := range []byte(text) {
		switch element.Type.Kind() {
		case data.KindInt:
			items = append(items, data.Int(int64(int8(c))))
		case data.KindFloat:
			items = append(items, data.Float(float64(int8(c))))
		case data.KindBool:
			for bit := range 8 {
				items = append(items, data.Bool(c>>bit&1 == 1))
			}
		default:
			return []data.Value{Placeholder(element, text)}
		}
	}
	return items
}

func hstorePlaceholder(text string) data.Value {
	return pairsAsJSON(Placeholder(&data.Schema{Type: data.TypeMap}, text))
}

// untypedPlaceholders returns the placeholders of all mappings as they are read from JSON without schemas.
func untypedPlaceholders(text string) []data.Value {
	encoded := data.String(base64.StdEncoding.EncodeToString([]byte(text)))
	decimal := data.Map([]data.Value{data.String("scale"), data.Int(0), data.String("value"), encoded})
	all := []data.Value{data.String(text), encoded, decimal, hstorePlaceholder(text), Placeholder(&data.Schema{Type: data.TypeMap}, text)}
	for _, item := range all[:3] {
		all = append(all, data.Array([]data.Value{item}))
	}
	for _, element := range []data.Schema{
		{Type: data.TypeString, Name: uuidName},
		{Type: data.TypeInt64},
		{Type: data.TypeFloat64},
		{Type: data.TypeBoolean},
	} {
		all = append(all, data.Array(placeholderItems(&element, text)))
	}
	return all
}

// Placeholders returns all values that mean, in a field of a schema, that the database did not send
// the value. The schema may be nil.
func Placeholders(s *data.Schema, text string) []data.Value {
	switch {
	case s == nil:
		return untypedPlaceholders(text)
	case s.Type.Kind() < data.KindString:
		return nil
	case s.Name == JSONName:
		return []data.Value{data.String(text), hstorePlaceholder(text)}
	case s.Type == data.TypeStruct && s.Name != variableDecimalName:
		return nil
	}
	return []data.Value{Placeholder(s, text)}
}
