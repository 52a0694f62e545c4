package sqlcases

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// encode returns the bytes of an input's key or value.
func (r *run) encode(side Side, subject string, raw json.RawMessage) ([]byte, error) {
	v := valueOf(raw)
	switch {
	case v == nil:
		return nil, nil
	case side.Name == format.Kafka:
		return encodeKafka(side.typ(), fmt.Sprint(v))
	case side.Name == format.Delimited || side.Name == format.None || len(side.Columns) == 0:
		return fmt.Append([]byte{}, v), nil
	case side.Name == format.JSON:
		var compact bytes.Buffer
		err := json.Compact(&compact, raw)
		return compact.Bytes(), err
	case side.Name == format.ProtobufNoSR:
		c, err := schema.Compile(side.Schema(side.Columns), schema.Options{})
		if err != nil {
			return nil, err
		}
		return encodeProtobuf(nil, c, side, v)
	}
	id, c, err := r.writerSchema(side, subject)
	if err != nil {
		return nil, err
	}
	prefix := schema.AppendID(nil, id)
	switch side.Name {
	case format.Protobuf:
		return encodeProtobuf(prefix, c, side, v)
	case format.Avro:
		payload, err := c.Encode(text(toAvro(c.Shape(), v)))
		return append(prefix, payload...), err
	default:
		return append(prefix, raw...), nil
	}
}

// writerSchema returns the schema that the case gives for a subject, or else one for the columns.
func (r *run) writerSchema(side Side, subject string) (id int32, c *schema.Compiled, err error) {
	id = cmp.Or(r.schemaIDs[subject], side.SchemaID)
	if id == 0 {
		if id, err = r.backend.RegisterSchema("inputs-"+subject, 0, side.Schema(side.Columns)); err != nil {
			return 0, nil, err
		}
		r.schemaIDs[subject] = id
	}
	c, err = r.backend.Schema(id)
	return id, c, err
}

// decode returns an output's key or value as encoding/json would. A line of DELIMITED stays text
// unless want is an object.
func (r *run) decode(side Side, data []byte, want any) (v any, err error) {
	var c *schema.Compiled
	if id, payload, found := schema.CutID(data); side.Name.UsesRegistry() && data != nil {
		if !found {
			return nil, errors.New("it has no schema id")
		}
		if c, err = r.backend.Schema(id); err != nil {
			return nil, err
		}
		data = payload
	}
	switch {
	case data == nil:
		return nil, nil
	case side.Name == format.Kafka:
		return decodeKafka(side.typ(), data)
	case side.Name == format.Delimited:
		return decodeDelimited(side, data, want)
	case side.Name == format.Protobuf || side.Name == format.ProtobufNoSR:
		return decodeProtobuf(c, side, data)
	case side.Name == format.Avro:
		data, err = c.Decode(data)
		if err == nil {
			err = parse(data, &v)
		}
		return fromAvro(side.typ(), v), err
	}
	err = parse(data, &v)
	return v, err
}

func encodeKafka(t *types.Type, value string) ([]byte, error) {
	switch t.Kind {
	case types.Int, types.Date, types.Time:
		n, err := strconv.ParseInt(value, 10, 32)
		return binary.BigEndian.AppendUint32(nil, uint32(n)), err
	case types.BigInt, types.Timestamp:
		n, err := strconv.ParseInt(value, 10, 64)
		return binary.BigEndian.AppendUint64(nil, uint64(n)), err
	case types.Double:
		f, err := strconv.ParseFloat(value, 64)
		return binary.BigEndian.AppendUint64(nil, math.Float64bits(f)), err
	case types.Bytes:
		return base64.StdEncoding.DecodeString(value)
	default:
		return []byte(value), nil
	}
}

func decodeKafka(t *types.Type, data []byte) (any, error) {
	switch {
	case t.Kind == types.Bytes:
		return base64.StdEncoding.EncodeToString(data), nil
	case t.Kind == types.String || t.Kind == types.Struct:
		return string(data), nil
	case t.Kind == types.Int || t.Kind == types.Date || t.Kind == types.Time:
		if len(data) == 4 {
			return int32(binary.BigEndian.Uint32(data)), nil
		}
	case len(data) != 8:
	case t.Kind == types.Double:
		return math.Float64frombits(binary.BigEndian.Uint64(data)), nil
	default:
		return int64(binary.BigEndian.Uint64(data)), nil
	}
	return nil, fmt.Errorf("it has the wrong length for %s", t)
}

func decodeDelimited(side Side, data []byte, want any) (any, error) {
	_, wantsText := want.(string)
	if len(data) == 0 && !wantsText {
		return nil, nil
	} else if wantsText || want == nil {
		return string(data), nil
	}
	reader := csv.NewReader(bytes.NewReader(data))
	reader.Comma, reader.FieldsPerRecord = []rune(cmp.Or(side.Delimiter, ","))[0], len(side.Columns)
	fields, err := reader.Read()
	if err != nil {
		return nil, err
	}
	if _, wantsObject := want.(map[string]any); !wantsObject && len(fields) == 1 {
		return fields[0], nil
	}
	object := map[string]any{}
	for i, field := range fields {
		if field != "" {
			object[side.Columns[i].Name] = field
		}
	}
	return object, nil
}

// pairs returns the entries of an object as a list of objects with a key and a value.
func pairs(object map[string]any) []any {
	list := []any{}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		list = append(list, map[string]any{"key": key, "value": object[key]})
	}
	return list
}

// leadingZeros matches what a number in a string may start with, and one of JSON may not.
var leadingZeros = regexp.MustCompile(`^(-?)0+(\d)`)

// toAvro returns a case's value in the form that schema.Compiled.Encode takes.
func toAvro(s *schema.Shape, v any) any {
	object, isObject := v.(map[string]any)
	out := map[string]any{}
	switch {
	case v == nil:
	case s.Kind == "union":
		if branches := slices.DeleteFunc(slices.Clone(s.Branches), func(b *schema.Shape) bool { return b.Kind == "null" }); len(branches) == 1 {
			return toAvro(branches[0], v)
		}
	case s.Kind == "record" && isObject:
		for _, f := range s.Fields {
			if value, found := member(object, f.Name); found || !f.HasDefault {
				out[f.Name] = toAvro(f.Shape, value)
			}
		}
		return out
	case s.Kind == "map" && isObject:
		for key, value := range object {
			out[key] = toAvro(s.Element, value)
		}
		return out
	case s.Kind == "array" && isObject:
		return toAvro(s, pairs(object))
	case s.Kind == "array":
		list, _ := v.([]any)
		items := []any{}
		for _, item := range list {
			items = append(items, toAvro(s.Element, item))
		}
		return items
	case s.Kind == "string":
		return fmt.Sprint(v)
	case s.Logical == "decimal" && s.Precision == 0: // Encode takes such a decimal for plain bytes
		if n, ok := new(big.Rat).SetString(fmt.Sprintf("%ve%d", v, s.Scale)); ok {
			return characters(twos.Append(nil, n.Num()))
		}
	case s.Logical == "decimal", s.Kind == "int", s.Kind == "long":
		return json.Number(leadingZeros.ReplaceAllString(fmt.Sprint(v), "$1$2"))
	case s.Kind == "bytes" || s.Kind == "fixed":
		return characters(caseBytes(v))
	}
	return v
}

// characters returns a character for each byte.
func characters(data []byte) string {
	var runes []rune
	for _, b := range data {
		runes = append(runes, rune(b))
	}
	return string(runes)
}

// caseBytes returns the bytes that a case gives in base64, or else as plain text.
func caseBytes(v any) []byte {
	if b, err := base64.StdEncoding.DecodeString(fmt.Sprint(v)); err == nil {
		return b
	}
	return fmt.Append(nil, v)
}

// fromAvro returns the result of schema.Compiled.Decode in the form that cases use.
func fromAvro(t *types.Type, v any) any {
	switch v := v.(type) {
	case string:
		if t.Kind == types.Bytes {
			var b []byte
			for _, character := range v {
				b = append(b, byte(character))
			}
			return base64.StdEncoding.EncodeToString(b)
		}
	case []any:
		if t.Kind == types.Map {
			return fromAvro(t, fromPairs(v))
		}
		for i := range v {
			v[i] = fromAvro(cmp.Or(t.Elem, types.NullType), v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = fromAvro(cmp.Or(t.Elem, fieldType(t, name)), v[name])
		}
	}
	return v
}

// fromPairs is the reverse of pairs.
func fromPairs(list []any) map[string]any {
	object := map[string]any{}
	for _, item := range list {
		pair, _ := item.(map[string]any)
		object[fmt.Sprint(pair["key"])] = pair["value"]
	}
	return object
}
