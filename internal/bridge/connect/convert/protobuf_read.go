package convert

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

var errProtobuf = errors.New("the bytes are not Protobuf of the schema that they name")

func (*protobuf) reader(c *schema.Compiled) (reader, error) {
	if c.Format() != schema.Protobuf {
		return nil, wrongFormat(c)
	}
	schemas := map[protoreflect.FullName]*data.Schema{}
	return func(payload []byte, arena *data.Arena) (d data.Datum, err error) {
		if len(payload) > schema.MaxValue { // a decoded message takes a hundred times its size
			return d, fmt.Errorf("a Protobuf value may have %d bytes", schema.MaxValue)
		}
		descriptor, body, err := c.CutMessage(payload)
		if err != nil {
			return d, err
		}
		d.Schema = schemas[descriptor.FullName()]
		if d.Schema == nil {
			if d.Schema, err = new(protoMapper).ofMessage(descriptor); err != nil {
				return d, fmt.Errorf("the message %s: %w", descriptor.FullName(), err)
			}
			schemas[descriptor.FullName()] = d.Schema
		}
		m, r := dynamicpb.NewMessage(descriptor), protoReader{arena: arena}
		if proto.Unmarshal(body, m) != nil {
			return d, errProtobuf
		}
		d.Value = r.message(m, d.Schema)
		return d, r.err
	}, nil
}

// protoMapper translates Protobuf's types. All fields are optional, and the members of a oneof are
// ordinary fields.
type protoMapper struct{ nesting[protoreflect.FullName] }

func (m *protoMapper) ofMessage(d protoreflect.MessageDescriptor) (*data.Schema, error) {
	defer m.leave()
	if err := m.enter(d.FullName()); err != nil {
		return nil, err
	}
	s := &data.Schema{Type: data.TypeStruct, Name: string(d.FullName())}
	m.types += d.Fields().Len()
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		t, err := m.ofItem(f)
		switch {
		case err != nil:
			return nil, inField(string(f.Name()), err)
		case f.IsMap() || f.IsList() && strings.HasSuffix(t.Name, "Entry") && len(t.Fields) == 2 && t.Index("key") == 0 && t.Index("value") == 1:
			t = &data.Schema{Type: data.TypeMap, Key: t.Fields[0].Schema, Element: t.Fields[1].Schema}
		case f.IsList():
			t = &data.Schema{Type: data.TypeArray, Element: t}
		}
		t.Optional, s.Fields = true, append(s.Fields, data.Field{Name: string(f.Name()), Schema: t})
	}
	return s, nil
}

// protoTypes has the scalar kinds that are not TypeInt64.
var protoTypes = map[protoreflect.Kind]data.Type{
	protoreflect.BoolKind: data.TypeBoolean, protoreflect.EnumKind: data.TypeString, protoreflect.StringKind: data.TypeString,
	protoreflect.Int32Kind: data.TypeInt32, protoreflect.Sint32Kind: data.TypeInt32, protoreflect.Sfixed32Kind: data.TypeInt32,
	protoreflect.FloatKind: data.TypeFloat32, protoreflect.DoubleKind: data.TypeFloat64, protoreflect.BytesKind: data.TypeBytes,
}

// ofItem returns the schema of a field, or of one item of a repeated field.
func (m *protoMapper) ofItem(f protoreflect.FieldDescriptor) (*data.Schema, error) {
	parameters, message := schema.FieldParameters(f), f.Message()
	if message == nil {
		s := &data.Schema{Type: cmp.Or(protoTypes[f.Kind()], data.TypeInt64), Name: parameters["connect.name"]}
		if narrow := narrowTypes[parameters["connect.type"]]; narrow.Kind() == s.Type.Kind() {
			s.Type = narrow
		}
		return s, nil
	}
	switch file := message.ParentFile().Path(); string(message.FullName()) {
	case wellKnownTypes[data.DecimalName].message:
		return &data.Schema{
			Type:       data.TypeBytes,
			Name:       data.DecimalName,
			Version:    1,
			Parameters: decimalParameters(parameters["scale"], parameters["precision"]),
		}, nil
	case wellKnownTypes[data.DateName].message:
		return &data.Schema{Type: data.TypeInt32, Name: data.DateName, Version: 1}, nil
	case wellKnownTypes[data.TimeName].message:
		return &data.Schema{Type: data.TypeInt32, Name: data.TimeName, Version: 1}, nil
	case wellKnownTypes[data.TimestampName].message:
		return &data.Schema{Type: data.TypeInt64, Name: data.TimestampName, Version: 1}, nil
	default:
		if file == wrappersFile && message.Fields().Len() == 1 && message.Fields().Get(0).Message() == nil {
			return m.ofItem(message.Fields().Get(0))
		}
		s, err := m.ofMessage(message)
		if err == nil {
			s.Name = cmp.Or(parameters["connect.name"], s.Name)
		}
		return s, err
	}
}

const wrappersFile = "google/protobuf/wrappers.proto"

// protoReader translates one decoded message.
type protoReader struct {
	arena  *data.Arena
	values int
	err    error
}

func (r *protoReader) take(n int) []data.Value {
	r.values += n
	if r.values > maxValues {
		r.err = errTooManyValues
		return nil
	}
	return r.arena.Values(n)
}

func (r *protoReader) message(m protoreflect.Message, s *data.Schema) data.Value {
	fields := r.take(len(s.Fields))
	for i := range fields {
		f, t := m.Descriptor().Fields().Get(i), s.Fields[i].Schema
		switch {
		case f.IsMap():
			fields[i] = r.ofMap(f, m.Get(f).Map(), t)
		case f.IsList():
			fields[i] = r.ofList(f, m.Get(f).List(), t)
		case !f.HasPresence() || m.Has(f):
			fields[i] = r.item(f, m.Get(f), t)
		}
	}
	return data.Struct(fields)
}

func (r *protoReader) ofList(f protoreflect.FieldDescriptor, list protoreflect.List, s *data.Schema) data.Value {
	if s.Type == data.TypeMap {
		entries, entry := r.take(2*list.Len()), entrySchema(s)
		for i := 0; i < len(entries); i += 2 {
			copy(entries[i:], r.message(list.Get(i/2).Message(), entry).Items())
		}
		return data.Map(entries)
	}
	items := r.take(list.Len())
	for i := range items {
		items[i] = r.item(f, list.Get(i), s.Element)
	}
	return data.Array(items)
}

// ofMap sorts the entries, so that a record that is read twice gives the same value.
func (r *protoReader) ofMap(f protoreflect.FieldDescriptor, m protoreflect.Map, s *data.Schema) data.Value {
	var keys []protoreflect.MapKey
	for key := range m.Range {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
	entries := r.take(2 * len(keys))
	for i := 0; i < len(entries); i += 2 {
		entries[i], entries[i+1] = r.item(f.MapKey(), keys[i/2].Value(), s.Key), r.item(f.MapValue(), m.Get(keys[i/2]), s.Element)
	}
	return data.Map(entries)
}

func (r *protoReader) item(f protoreflect.FieldDescriptor, v protoreflect.Value, s *data.Schema) data.Value {
	switch f.Kind() {
	case protoreflect.BoolKind:
		return data.Bool(v.Bool())
	case protoreflect.EnumKind:
		if symbol := f.Enum().Values().ByNumber(v.Enum()); symbol != nil {
			return data.String(string(symbol.Name()))
		}
		return data.String(strconv.Itoa(int(v.Enum())))
	case protoreflect.StringKind:
		return data.String(strings.ToValidUTF8(v.String(), "\uFFFD"))
	case protoreflect.BytesKind:
		return data.Bytes(v.Bytes())
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return data.Float(v.Float())
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		if v.Uint() > math.MaxInt64 {
			r.err = inField(string(f.Name()), errors.New("the number does not fit into an int64"))
		}
		return data.Int(int64(v.Uint()))
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if s.Type == data.TypeStruct {
			return r.message(v.Message(), s)
		}
		return r.scalarMessage(v.Message(), s)
	default:
		return data.Int(v.Int())
	}
}

// scalarMessage reads a wrapper or a logical type. A schema can declare another message under such a
// name, so the types of the fields are not taken for granted.
func (r *protoReader) scalarMessage(m protoreflect.Message, s *data.Schema) data.Value {
	fields := m.Descriptor().Fields()
	var parts [4]data.Value
	for i := range min(fields.Len(), len(parts)) {
		if f := fields.Get(i); f.Message() == nil && !f.IsList() {
			parts[i] = r.item(f, m.Get(f), s)
		}
	}
	switch a, b, c, d := parts[0].Int(), parts[1].Int(), parts[2].Int(), parts[3].Int(); s.Name {
	case data.DecimalName:
		return r.rescaled(parts[0].Bytes(), int(c), s.Scale())
	case data.DateName:
		return data.Int(time.Date(int(a), time.Month(b), int(c), 0, 0, 0, 0, time.UTC).UnixMilli() / msPerDay)
	case data.TimeName:
		return data.Int(((a*60+b)*60+c)*1000 + d/1e6)
	case data.TimestampName:
		return data.Int(a*1000 + b/1e6)
	}
	return parts[0]
}

// rescaled returns a decimal in the scale of its schema.
func (r *protoReader) rescaled(unscaled []byte, from, to int) data.Value {
	if from == to {
		return data.Bytes(unscaled)
	}
	v, err := (&jsonParser{arena: r.arena}).ofDecimal(string(data.AppendDecimal(nil, unscaled, from)), to)
	r.err = cmp.Or(r.err, err)
	return v
}
