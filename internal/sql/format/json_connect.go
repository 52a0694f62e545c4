package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// With Spec.Connect, JSON is read by a tree of readers for each schema, as Avro is. The schema of JSON_SR is in the
// registry. That of JSON is in the envelope that Kafka Connect writes by default:
//
//	{"schema": {"type": "struct", "fields": [...]}, "payload": {...}}
//
// A record without a usable schema is read as plain JSON.

// The members of an envelope.
const schemaMember, payloadMember = "schema", "payload"

// unwrapsEnvelope reports whether columns mean the payload of an envelope, because they cannot read the envelope itself.
func (s Spec) unwrapsEnvelope(columns []types.Field) bool {
	t := s.rowType(columns)
	return t.Kind != types.String && t.Kind != types.Map && !slices.ContainsFunc(t.Fields, func(f types.Field) bool {
		return strings.EqualFold(f.Name, schemaMember) || strings.EqualFold(f.Name, payloadMember)
	})
}

// connectJSON has what the readers of both formats need.
type connectJSON struct {
	spec    Spec
	columns []types.Field
	wanted  []bool
	plain   *jsonRow
}

func newConnectJSON(s Spec, columns []types.Field, wanted []bool, schemas Schemas) rowReader {
	c := connectJSON{s, columns, wanted, newJSONRow(s, columns, wanted)}
	if s.Name == JSONSR {
		return &registeredJSON{connectJSON: c, schemas: schemas, cache: map[schema.Ref]*jsonRow{}}
	}
	return &envelopeReader{connectJSON: c, unwraps: s.unwrapsEnvelope(columns)}
}

// rowOf returns a reader that knows the logical types of a schema.
func (c *connectJSON) rowOf(s *schema.Shape) *jsonRow {
	r := newJSONRow(c.spec, c.columns, c.wanted)
	r.object.follow(valueShape(s))
	r.bare.follow(s)
	return r
}

// valueShape returns the only type other than null that a shape allows, or else an empty shape. s may be nil.
func valueShape(s *schema.Shape) *schema.Shape {
	for depth := 0; s != nil && depth < maxDepth; depth++ { // a reference can lead to itself
		if s.Kind != "union" {
			return s
		}
		branches := valueBranches(s)
		if len(branches) != 1 {
			break
		}
		s = branches[0]
	}
	return &schema.Shape{}
}

// follow gives the readers of an object's members their logical types. o may be nil.
func (o *jsonObject) follow(s *schema.Shape) {
	if o == nil {
		return
	}
	for i, field := range match(o.fields, len(s.Fields), func(i int) string { return s.Fields[i].Name }) {
		if field >= 0 {
			o.readers[field].follow(s.Fields[i].Shape)
		}
	}
}

// follow gives a reader, which may be nil, and those inside it their logical types.
func (r *jsonReader) follow(s *schema.Shape) {
	if r == nil {
		return
	}
	s = valueShape(s)
	switch r.typ.Kind {
	case types.Struct:
		r.object.follow(s)
	case types.Array:
		r.item.follow(s.Element)
	case types.Map:
		r.element.follow(s.Element)
	default:
		if l := jsonLogicalTypeOf(s, r.typ); l != nil {
			r.logical = &jsonLogical{l, newJSONReader(l.bare)}
		}
	}
}

// jsonLogical is a logical type with the reader of its bare values.
type jsonLogical struct {
	*logicalType
	reader *jsonReader
}

// registeredJSON reads JSON_SR.
type registeredJSON struct {
	connectJSON
	schemas Schemas
	cache   map[schema.Ref]*jsonRow
}

func (r *registeredJSON) read(data, header []byte, row []types.Value, a *reading) (bool, error) {
	ref, _, found := schema.CutRef(header, data)
	if !found {
		return r.plain.read(data, header, row, a)
	}
	reader := r.cache[ref]
	if reader == nil {
		switch c, err := r.spec.lookUp(r.schemas, ref); {
		case errors.Is(err, ErrNotYet):
			return false, err
		case err != nil:
			reader = r.plain
		default:
			reader = r.rowOf(c.Shape())
		}
		if len(r.cache) == maxCachedSchemas {
			clear(r.cache)
		}
		r.cache[ref] = reader
	}
	return reader.read(data, header, row, a)
}

// envelopeReader reads JSON.
type envelopeReader struct {
	connectJSON
	unwraps bool
	// known has the schemas that were met, the latest last. knownBytes is the size of their texts.
	known      []envelopeSchema
	knownBytes int
}

// envelopeSchema is the text of an envelope up to its payload. reader is nil if that has no schema of Connect.
type envelopeSchema struct {
	head   []byte
	reader *jsonRow
}

func (r *envelopeReader) read(data, header []byte, row []types.Value, a *reading) (null bool, err error) {
	if len(data) > 2 && data[0] == '{' && data[1] == '"' && data[2] != schemaMember[0] { // spares most plain records the next step
		return r.plain.read(data, header, row, a)
	}
	s := r.schemaOf(data)
	switch {
	case s.reader == nil:
		return r.plain.read(data, header, row, a)
	case !r.unwraps:
		return s.reader.read(data, header, row, a)
	}
	if payload, closed := bytes.CutSuffix(bytes.TrimRight(data[len(s.head):], " \t\r\n"), []byte("}")); closed {
		null, err = s.reader.read(payload, nil, row, a)
		if err == nil || checkEnd(payload, jsonscan.Value(payload, 0, 0)) == nil {
			return null, err
		}
	}
	// More members follow, so this is no envelope.
	setNull(row)
	*a = reading{Arena: a.Arena}
	return r.plain.read(data, header, row, a)
}

// schemaOf returns the zero value unless data begins as an envelope does.
func (r *envelopeReader) schemaOf(data []byte) (s envelopeSchema) {
	c, pos := jsonscan.Peek(data, 0)
	if c != '{' {
		return s
	}
	pos, _ = jsonscan.Enter(data, pos, '}')
	start := afterMember(data, pos, schemaMember)
	if start < 0 {
		return s
	}
	for _, known := range slices.Backward(r.known) {
		if bytes.HasPrefix(data, known.head) {
			return known
		}
	}
	end := jsonscan.Value(data, start, 0)
	pos, more := jsonscan.Advance(data, end, '}')
	if !more {
		return s
	}
	pos = afterMember(data, pos, payloadMember)
	if pos < 0 {
		return s
	}
	s = envelopeSchema{head: bytes.Clone(data[:pos]), reader: r.compile(data[start:end])}
	r.knownBytes += pos
	if len(r.known) == maxCachedSchemas || r.knownBytes > maxCachedSchemaBytes {
		r.known, r.knownBytes = nil, pos
	}
	r.known = append(r.known, s)
	return s
}

// afterMember returns the position after the name and the colon of the member at pos, or -1 if it has another name.
func afterMember(data []byte, pos int, name string) int {
	if end, nameEnd, _ := jsonscan.Key(data, pos); end >= 0 && string(data[pos+1:nameEnd]) == name {
		return end
	}
	return -1
}

// compile returns the reader for a schema's text, or nil unless that is null or a schema of Connect.
func (r *envelopeReader) compile(text []byte) *jsonRow {
	var described *connectSchema
	if json.Unmarshal(text, &described) != nil || described != nil && described.Type == "" {
		return nil
	}
	s := described.shape()
	if !r.unwraps {
		s = &schema.Shape{Fields: []schema.ShapeField{{Name: payloadMember, Shape: s}}}
	}
	return r.rowOf(s)
}

// connectSchema is the part of an envelope's schema that leads to its logical types.
type connectSchema struct {
	Type       string            `json:"type"`
	Name       string            `json:"name"`
	Field      string            `json:"field"`
	Fields     []connectSchema   `json:"fields"`
	Items      *connectSchema    `json:"items"`
	Values     *connectSchema    `json:"values"`
	Parameters map[string]string `json:"parameters"`
}

// shape returns as much of a shape as follow uses, or nil for nil.
func (c *connectSchema) shape() *schema.Shape {
	if c == nil {
		return nil
	}
	s := &schema.Shape{Connect: schema.ConnectAttributes{Name: c.Name}, Element: c.Items.shape()}
	s.Scale, _ = strconv.Atoi(c.Parameters["scale"]) // only a decimal has one
	if c.Values != nil {
		s.Element = c.Values.shape()
	}
	for i := range c.Fields {
		s.Fields = append(s.Fields, schema.ShapeField{Name: c.Fields[i].Field, Shape: c.Fields[i].shape()})
	}
	return s
}
