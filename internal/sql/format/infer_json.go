package format

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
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
		if c, pos := jsonscan.Peek(data, 0); c == '{' && checkEnd(data, jsonscan.Value(data, pos, 0)) == nil {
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
	c, pos := jsonscan.Peek(data, pos)
	var more bool
	switch c {
	case '{':
		s.widen(types.Struct)
		for pos, more = jsonscan.Enter(data, pos, '}'); more; pos, more = jsonscan.Advance(data, pos, '}') {
			end, nameEnd, _ := jsonscan.Key(data, pos)
			pos = s.field(strings.ToUpper(string(jsonscan.AppendUnescaped(nil, data[pos+1:nameEnd]))), room).add(data, end, room)
		}
		return pos
	case '[':
		if s.widen(types.Array); s.element == nil {
			s.element = new(sampled)
		}
		for pos, more = jsonscan.Enter(data, pos, ']'); more; pos, more = jsonscan.Advance(data, pos, ']') {
			pos = s.element.add(data, pos, room)
		}
		return pos
	}
	end := jsonscan.Value(data, pos, 0)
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

// unlikeSample is the error for a value that does not fit the kind that InferJSON has chosen.
type unlikeSample types.Kind

func (u unlikeSample) Error() string {
	return fmt.Sprintf("the value does not fit %s, which was inferred from a sample: declare the columns with CREATE STREAM", types.Kind(u))
}

// markSampled marks readers, which may be nil, and those of their elements and fields.
func markSampled(readers ...*jsonReader) {
	for _, r := range readers {
		if r == nil {
			continue
		}
		r.sampled = true
		if markSampled(r.item); r.object != nil {
			markSampled(r.object.readers...)
		}
	}
}

// fitsSampled reports whether an inferred kind holds the value at pos unchanged. A STRING holds the
// text of any value. Invalid JSON is left to the reader.
func fitsSampled(kind types.Kind, data []byte, pos int) bool {
	const exactIntegers = 1 << 53 // a DOUBLE holds every whole number below this
	c, _ := jsonscan.Peek(data, pos)
	switch {
	case c == 'n' || kind == types.String:
		return true
	case kind == types.Struct:
		return c == '{'
	case kind == types.Array:
		return c == '['
	case kind == types.Boolean:
		return c == 't' || c == 'f'
	}
	end := jsonscan.Value(data, pos, 0)
	if end < 0 {
		return true
	}
	if n, whole := parseInteger(data[pos:end]); whole {
		return kind == types.BigInt || float64(n) < 1<<63 && int64(float64(n)) == n
	}
	f, err := strconv.ParseFloat(string(data[pos:end]), 64)
	return err == nil && (kind == types.Double || f == math.Trunc(f) && math.Abs(f) < exactIntegers)
}
