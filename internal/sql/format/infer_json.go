package format

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// InferJSON returns columns, named in upper case, that can hold the fields of sampled values.
// Samples that are not JSON objects are ignored; without any, the result is empty. Whole numbers
// become BIGINT and others DOUBLE. A field that is always null, or has different types, becomes STRING.
func InferJSON(samples [][]byte) []types.Field {
	root, room := new(sampled), maxInferredTypes
	for _, data := range samples {
		_, data, _ = schema.CutID(data)
		if c, pos := peek(data, 0); c == '{' && checkEnd(data, scanValue(data, pos, 0)) == nil {
			root.add(data, pos, &room)
		}
	}
	return root.typ().Fields
}

// sampled is what the samples have shown at one place.
type sampled struct {
	kind    types.Kind
	element *sampled
	names   []string
	fields  map[string]*sampled
}

// add takes the value at pos of valid JSON, and returns its end. room is the number of fields
// that may still be added.
func (s *sampled) add(data []byte, pos int, room *int) int {
	c, pos := peek(data, pos)
	var more bool
	switch c {
	case '{':
		s.widen(types.Struct)
		for pos, more = enter(data, pos, '}'); more; pos, more = advance(data, pos, '}') {
			end, nameEnd, _ := scanKey(data, pos)
			pos = s.field(strings.ToUpper(string(appendUnescaped(nil, data[pos+1:nameEnd]))), room).add(data, end, room)
		}
		return pos
	case '[':
		if s.widen(types.Array); s.element == nil {
			s.element = new(sampled)
		}
		for pos, more = enter(data, pos, ']'); more; pos, more = advance(data, pos, ']') {
			pos = s.element.add(data, pos, room)
		}
		return pos
	}
	end := scanValue(data, pos, 0)
	switch _, whole := parseInteger(data[pos:end]); {
	case c == '"':
		s.widen(types.String)
	case c == 't' || c == 'f':
		s.widen(types.Boolean)
	case whole:
		s.widen(types.BigInt)
	case c != 'n':
		s.widen(types.Double)
	}
	return end
}

func (s *sampled) field(name string, room *int) *sampled {
	if f := s.fields[name]; f != nil {
		return f
	}
	f := new(sampled)
	if *room > 0 && name != "" {
		if s.fields == nil {
			s.fields = map[string]*sampled{}
		}
		s.fields[name], s.names = f, append(s.names, name)
		*room--
	}
	return f
}

func (s *sampled) widen(kind types.Kind) {
	switch {
	case s.kind == types.Null || s.kind == kind:
		s.kind = kind
	case min(s.kind, kind) == types.BigInt && max(s.kind, kind) == types.Double:
		s.kind = types.Double
	default:
		s.kind = types.String
	}
}

func (s *sampled) typ() *types.Type {
	switch {
	case s.kind == types.Array:
		return types.ArrayOf(s.element.typ())
	case s.kind == types.Struct && len(s.names) > 0:
		t := types.StructOf()
		for _, name := range s.names {
			t.Fields = append(t.Fields, types.Field{Name: name, Type: s.fields[name].typ()})
		}
		return t
	case s.kind == types.Struct || s.kind == types.Null:
		return types.StringType
	}
	return &types.Type{Kind: s.kind}
}
