package debezium

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// expander turns a JSON object into a struct, whose schema it infers.
type expander struct {
	keepsNulls bool
	// schemas is indexed by signature. Payloads of one shape share a schema, so that converters can
	// cache their work.
	schemas   schemaCache[string, *data.Schema]
	signature []byte
}

// maxFields bounds the fields of an inferred struct, because they are searched one by one.
const maxFields = 1000

// expand returns the payload as it is, unless it is a JSON object that a schema can describe.
func (e *expander) expand(payload data.Datum, name string, arena *data.Arena) data.Datum {
	object, err := convert.ParseJSON(payload.Value.Bytes(), arena)
	if err != nil || object.Kind() != data.KindMap {
		return payload
	}
	inferred, ok := e.widen(nil, object, name)
	if !ok {
		return payload
	}
	e.signature = appendSignature(e.signature[:0], inferred)
	schema, _ := e.schemas.get(string(e.signature), func() (*data.Schema, error) { return inferred, nil })
	return data.Datum{Schema: schema, Value: conform(object, schema, arena)}
}

// widen changes a schema so that it also describes v, and returns it. The schema is nil as long as
// only nulls and empty arrays were seen. ok is false if the types conflict.
func (e *expander) widen(s *data.Schema, v data.Value, name string) (_ *data.Schema, ok bool) {
	t := typeOf(v)
	switch {
	case t == 0:
		return s, true
	case s == nil:
		s = &data.Schema{Type: t, Optional: true}
	case t >= data.TypeBoolean || s.Type >= data.TypeBoolean:
		if t != s.Type {
			return nil, false
		}
	default: // the numeric types are in the order of their width
		s.Type = max(s.Type, t)
	}
	items := v.Items()
	if t == data.TypeArray {
		for _, item := range items {
			s.Element, ok = e.widen(s.Element, item, name)
			if !ok {
				return nil, false
			}
		}
		if s.Element == nil {
			return nil, true
		}
		s.Element.Optional = s.Element.Type != data.TypeStruct || s.Element.Optional && slices.ContainsFunc(items, data.Value.IsNull)
	}
	if t == data.TypeStruct {
		s.Name = name
		return s, e.widenFields(s, items)
	}
	return s, true
}

func (e *expander) widenFields(s *data.Schema, entries []data.Value) bool {
	for i := 0; i < len(entries); i += 2 {
		name, value := strings.Clone(entries[i].Text()), entries[i+1]
		var old *data.Schema
		at := s.Index(name)
		if at >= 0 && s.Fields[at].Schema != nullSchema {
			old = s.Fields[at].Schema
		}
		field, ok := e.widen(old, value, s.Name+"."+name)
		if field == nil && e.keepsNulls && value.IsNull() {
			field = nullSchema
		}
		switch {
		case !ok || len(s.Fields) > maxFields:
			return false
		case field == nil:
		case at < 0:
			s.Fields = append(s.Fields, data.Field{Name: name, Schema: field})
		default:
			s.Fields[at].Schema = field
		}
	}
	return true
}

// nullSchema describes a field that is only ever null.
var nullSchema = &data.Schema{Type: data.TypeBytes, Optional: true}

// typeOf returns 0 for null.
func typeOf(v data.Value) data.Type {
	if v.Kind() == data.KindInt && v.Int() != int64(int32(v.Int())) {
		return data.TypeInt64
	}
	return [...]data.Type{
		data.KindBool: data.TypeBoolean, data.KindInt: data.TypeInt32, data.KindFloat: data.TypeFloat64,
		data.KindString: data.TypeString, data.KindArray: data.TypeArray, data.KindMap: data.TypeStruct,
	}[v.Kind()]
}

func appendSignature(dst []byte, s *data.Schema) []byte {
	dst = fmt.Appendf(dst, "(%d %t", s.Type, s.Optional)
	if s.Element != nil {
		dst = appendSignature(dst, s.Element)
	}
	for _, f := range s.Fields {
		dst = appendSignature(fmt.Appendf(dst, "%q", f.Name), f.Schema)
	}
	return append(dst, ')')
}

// conform returns a JSON value as a value of a schema that widen has made for it.
func conform(v data.Value, s *data.Schema, arena *data.Arena) data.Value {
	switch {
	case v.Kind() == data.KindInt && s.Type == data.TypeFloat64:
		return data.Number(strconv.FormatInt(v.Int(), 10)).Narrowed()
	case v.Kind() == data.KindArray && s.Type == data.TypeArray:
		items := arena.Values(len(v.Items()))
		for i, item := range v.Items() {
			items[i] = conform(item, s.Element, arena)
		}
		return data.Array(items)
	case v.Kind() == data.KindArray: // it was empty when the schema got another type
		return data.Value{}
	case v.Kind() == data.KindMap:
		fields := arena.Values(len(s.Fields))
		for i, f := range s.Fields {
			field, _ := data.Datum{Value: v}.Field(f.Name)
			fields[i] = conform(field.Value, f.Schema, arena)
		}
		return data.Struct(fields)
	}
	return v.Narrowed()
}
