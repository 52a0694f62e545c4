package convert

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record"
)

func jsonClass() *Class {
	return &Class{
		Names: []string{JSONClass}, Doc: "JSON, by default with its schema in each record.",
		Settings: []plugin.Setting{
			{Name: "schemas.enable", Type: plugin.Boolean, Default: "true", Doc: "Each record is an object with `schema` and `payload`. Set it to false for plain JSON."},
			decimalFormatSetting(),
			{Name: "replace.null.with.default", Type: plugin.Boolean, Default: "false", Doc: "A null field that has a default gets that default. Kafka Connect's default is `true`."},
			{Name: "schemas.cache.size", Support: plugin.Ignored},
			{Name: "schema.registry.url", Support: plugin.Ignored},
		},
		New: func(config *plugin.Config, _ Side) Converter {
			style := jsonStyle{numericDecimals: config.String("decimal.format") == "NUMERIC", defaults: config.Bool("replace.null.with.default")}
			return &jsonConverter{style: style, enveloped: config.Bool("schemas.enable"), parser: jsonParser{defaults: style.defaults}}
		},
	}
}

func decimalFormatSetting() plugin.Setting {
	return plugin.Setting{
		Name:    "decimal.format",
		Default: "BASE64",
		Values:  []string{"BASE64", "NUMERIC"},
		Doc:     "How decimals are written. Both forms are read.",
	}
}

type jsonConverter struct {
	style     jsonStyle
	enveloped bool
	parser    jsonParser
	// written and read cache schemas and their texts. lastText and last are the latest that was read.
	written  map[*data.Schema][]byte
	read     map[string]*data.Schema
	lastText []byte
	last     *data.Schema
	// readBytes is the size of the keys of read.
	readBytes int
}

// cachedTextBytes bounds the texts of the schemas that a JSON converter keeps after reading them.
const cachedTextBytes = 1 << 20

func (c *jsonConverter) Encode(_ context.Context, dst []byte, _ string, d data.Datum) (_ []byte, err error) {
	if !c.enveloped {
		return c.style.append(dst, d.Schema, d.Value)
	}
	text, known := c.written[d.Schema]
	if !known {
		if text, err = c.style.appendSchema(nil, d.Schema, nil); err != nil {
			return nil, err
		}
		remember(&c.written, d.Schema, text)
	}
	dst = append(append(append(dst, `{"schema":`...), text...), `,"payload":`...)
	dst, err = c.style.append(dst, d.Schema, d.Value)
	return append(dst, '}'), err
}

var errEnvelope = errors.New(`with schemas.enable=true, JSON must be an object with just "schema" and "payload": ` +
	"for plain JSON, set the converter's schemas.enable to false; for Avro, choose AvroConverter")

func (c *jsonConverter) Decode(_ string, raw []byte, _ record.Headers, arena *data.Arena) (d data.Datum, err error) {
	if len(raw) == 0 {
		return d, nil
	}
	if !c.enveloped {
		d.Value, err = c.parser.parse(raw, nil, arena)
		return d, err
	}
	first, pos := jsonscan.Peek(raw, 0)
	if first != '{' {
		return d, errEnvelope
	}
	var payload []byte
	hasSchema := false
	pos, more := jsonscan.Enter(raw, pos, '}')
	for ; more; pos, more = jsonscan.Advance(raw, pos, '}') {
		start, nameEnd, _ := jsonscan.Key(raw, pos)
		if start < 0 {
			return d, jsonscan.ErrSyntax
		}
		switch name := raw[pos+1 : nameEnd]; string(name) {
		case "schema":
			if d.Schema, pos, err = c.readSchema(raw, start); err != nil {
				return d, err
			}
			hasSchema = true
		case "payload":
			pos = jsonscan.Value(raw, start, 0)
			if pos >= 0 {
				payload = raw[start:pos]
			}
		default:
			return d, errEnvelope
		}
	}
	if err := checkEnd(raw, pos); err != nil {
		return d, err
	}
	if payload == nil || !hasSchema {
		return d, errEnvelope
	}
	d.Value, err = c.parser.parse(payload, d.Schema, arena)
	return d, err
}

// readSchema returns the schema at a position, and the position after it.
func (c *jsonConverter) readSchema(raw []byte, pos int) (*data.Schema, int, error) {
	if c.last != nil && bytes.HasPrefix(raw[pos:], c.lastText) {
		return c.last, pos + len(c.lastText), nil
	}
	end := jsonscan.Value(raw, pos, 0)
	if end < 0 {
		return nil, end, jsonscan.ErrorAt(end)
	}
	text := raw[pos:end]
	s, known := c.read[string(text)]
	if !known {
		tree, err := new(jsonParser).parse(bytes.Clone(text), nil, new(data.Arena))
		if err == nil && !tree.IsNull() {
			s, err = schemaOfJSON(data.Datum{Value: tree})
		}
		if err != nil {
			return nil, end, fmt.Errorf("the record's schema: %w", err)
		}
		c.readBytes += len(text)
		if c.readBytes > cachedTextBytes {
			c.read, c.readBytes = nil, len(text)
		}
		remember(&c.read, string(text), s)
	}
	c.last, c.lastText = s, append(c.lastText[:0], text...)
	return s, end, nil
}

// schemaOfJSON builds a schema from its description, whose memory it keeps.
func schemaOfJSON(tree data.Datum) (s *data.Schema, err error) {
	at := func(name string) data.Datum {
		member, _ := tree.Field(name)
		return member
	}
	s = &data.Schema{
		Type: data.TypeNamed(at("type").Value.Text()), Optional: at("optional").Value.Bool(), Name: at("name").Value.Text(),
		Version: int(at("version").Value.Int()), Doc: at("doc").Value.Text(),
	}
	for entries := at("parameters").Value.Items(); len(entries) > 1; entries = entries[2:] {
		s.Parameters = append(s.Parameters, data.Parameter{Name: entries[0].Text(), Value: entries[1].Text()})
	}
	switch s.Type {
	case 0:
		return nil, errors.New(`a "type" is missing or unknown`)
	case data.TypeArray:
		s.Element, err = schemaOfJSON(at("items"))
	case data.TypeMap:
		s.Key, err = schemaOfJSON(at("keys"))
		if err == nil {
			s.Element, err = schemaOfJSON(at("values"))
		}
	case data.TypeStruct:
		s.Fields, err = fieldsOfJSON(at("fields").Value.Items())
	default:
	}
	if given := at("default"); err == nil && !given.Value.IsNull() {
		text, _ := AppendJSON(nil, given) // it was parsed from JSON
		s.Default, err = new(jsonParser).parse(text, s, new(data.Arena))
	}
	return s, err
}

func fieldsOfJSON(items []data.Value) (fields []data.Field, _ error) {
	for _, item := range items {
		name, _ := data.Datum{Value: item}.Field("field")
		if name.Value.Kind() != data.KindString {
			return nil, errors.New(`a field has no name in "field"`)
		}
		s, err := schemaOfJSON(data.Datum{Value: item})
		if err != nil {
			return nil, inField(name.Value.Text(), err)
		}
		fields = append(fields, data.Field{Name: name.Value.Text(), Schema: s})
	}
	return fields, nil
}

// appendSchema appends the description of a schema, with the name of its field unless that is nil.
func (j jsonStyle) appendSchema(dst []byte, s *data.Schema, field *string) (_ []byte, err error) {
	if s == nil {
		return append(dst, "null"...), nil
	}
	nested := func(before string, s *data.Schema, field *string) {
		if err == nil {
			dst, err = j.appendSchema(append(dst, before...), s, field)
		}
	}
	dst = appendQuoted(append(dst, `{"type":`...), s.Type.String())
	switch s.Type {
	case data.TypeArray:
		nested(`,"items":`, s.Element, nil)
	case data.TypeMap:
		nested(`,"keys":`, s.Key, nil)
		nested(`,"values":`, s.Element, nil)
	case data.TypeStruct:
		dst = append(dst, `,"fields":[`...)
		for i := range s.Fields {
			nested(","[:min(i, 1)], s.Fields[i].Schema, &s.Fields[i].Name)
		}
		dst = append(dst, ']')
	default:
	}
	dst = strconv.AppendBool(append(dst, `,"optional":`...), s.Optional)
	dst = appendAttributes(dst, s, "name", "version", "doc", "parameters")
	if err == nil && !s.Default.IsNull() {
		dst, err = j.append(append(dst, `,"default":`...), s, s.Default)
	}
	if field != nil {
		dst = appendMember(dst, "field", *field)
	}
	return append(dst, '}'), err
}

// appendAttributes appends those attributes that a schema has, under the given keys and each after a comma.
func appendAttributes(dst []byte, s *data.Schema, name, version, doc, parameters string) []byte {
	if s.Name != "" {
		dst = appendMember(dst, name, s.Name)
	}
	if s.Version != 0 {
		dst = fmt.Appendf(dst, `,"%s":%d`, version, s.Version)
	}
	if s.Doc != "" {
		dst = appendMember(dst, doc, s.Doc)
	}
	if len(s.Parameters) > 0 {
		dst = fmt.Appendf(dst, `,"%s":`, parameters)
		start := len(dst)
		for _, p := range s.Parameters {
			dst = appendMember(dst, p.Name, p.Value)
		}
		dst[start] = '{' // in place of the first comma
		dst = append(dst, '}')
	}
	return dst
}

// appendMember appends a comma and a member whose value is a string.
func appendMember(dst []byte, name, value string) []byte {
	return appendQuoted(append(appendQuoted(append(dst, ','), name), ':'), value)
}
