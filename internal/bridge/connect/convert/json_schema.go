package convert

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// jsonSchema is the format JSON Schema, with Connect's annotations.
type jsonSchema struct{ jsonStyle }

func jsonSchemaFormat(config *plugin.Config) format {
	return jsonSchema{jsonStyle{
		numericDecimals: config.String("decimal.format") == "NUMERIC",
		defaults:        writeOptionsOf(config).defaults,
		entryObjects:    true,
	}}
}

// reader gives values no schema if the registered one leaves a type open or is recursive.
func (jsonSchema) reader(c *schema.Compiled) (reader, error) {
	if c.Format() != schema.JSON {
		return nil, wrongFormat(c)
	}
	s, err := (&shapeMapper{json: true}).schemaOf(c.Shape())
	if err != nil {
		s = nil
	}
	parser := new(jsonParser)
	return func(payload []byte, arena *data.Arena) (data.Datum, error) {
		v, err := parser.parse(payload, s, arena)
		return data.Datum{Schema: s, Value: v}, err
	}, nil
}

func (j jsonSchema) describe(s *data.Schema) (schema.Source, string, error) {
	return schema.Source{Format: schema.JSON, Text: string(append(j.appendKeywords([]byte("{"), s), '}'))}, s.Name, nil
}

// appendNullable is appendKeywords for a type that may be optional.
func (j jsonSchema) appendNullable(dst []byte, s *data.Schema) []byte {
	if !s.Optional {
		return j.appendKeywords(dst, s)
	}
	return append(j.appendKeywords(append(dst, `"oneOf":[{"type":"null"},{`...), s), "}]"...)
}

// appendKeywords appends the members of a type's JSON schema.
func (j jsonSchema) appendKeywords(dst []byte, s *data.Schema) []byte {
	switch kind := s.Type.Kind(); {
	case kind == data.KindInt:
		dst = fmt.Appendf(dst, `"type":"integer","connect.type":"%s"`, s.Type)
	case s.Type == data.TypeFloat32:
		dst = append(dst, `"type":"number","connect.type":"float32"`...)
	case s.Type == data.TypeFloat64:
		dst = append(dst, `"type":"number","connect.type":"float64"`...)
	case kind == data.KindBytes && s.Name == data.DecimalName && j.numericDecimals:
		dst = append(dst, `"type":"number","connect.type":"bytes"`...)
	case kind == data.KindBytes:
		dst = append(dst, `"type":"string","connect.type":"bytes"`...)
	case kind == data.KindArray:
		dst = append(j.appendNullable(append(dst, `"type":"array","items":{`...), s.Element), '}')
	case kind == data.KindMap && s.Key.Type == data.TypeString:
		dst = append(j.appendNullable(append(dst, `"type":"object","connect.type":"map","additionalProperties":{`...), s.Element), '}')
	case kind == data.KindMap:
		dst = append(j.appendKeywords(append(dst, `"type":"array","connect.type":"map","items":{`...), entrySchema(s)), '}')
	case kind == data.KindStruct:
		dst = append(dst, `"type":"object","properties":{`...)
		for i, f := range s.Fields {
			dst = fmt.Appendf(appendQuoted(append(dst, ","[:min(i, 1)]...), f.Name), `:{"connect.index":%d,`, i)
			dst = append(j.appendNullable(dst, f.Schema), '}')
		}
		dst = append(dst, '}')
	default:
		dst = fmt.Appendf(dst, `"type":"%s"`, s.Type)
	}
	return appendAttributes(dst, s, "title", "connect.version", "description", "connect.parameters")
}
