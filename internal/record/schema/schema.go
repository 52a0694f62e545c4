package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// Component is the parameter component under which schemas are stored. Each parameter is named
// after its topic or queue, and its value is a Definition.
const Component = "schema"

// Definition is a schema as users give it.
type Definition struct {
	// Type is "avro" or "protobuf".
	Type string `json:"type"`
	// Text is the content of an .avsc or .proto file.
	Text string `json:"schema"`
	// Message is the Protobuf message type for values that do not specify one. The default is
	// the file's first message.
	Message string `json:"message,omitempty"`
}

// Schema decodes and encodes values. It may be used from any goroutine.
type Schema struct {
	Definition
	// Format is "Avro" or "Protobuf".
	Format         string
	decode, encode func([]byte) ([]byte, error)
}

// Parse compiles a Definition that is given as JSON of at most maxLen bytes.
func Parse(value []byte, maxLen int) (*Schema, error) {
	if len(value) > maxLen {
		return nil, fmt.Errorf("a schema may have %d bytes as JSON, this one has %d", maxLen, len(value))
	}
	s := &Schema{}
	err := json.Unmarshal(value, &s.Definition)
	if err != nil {
		return nil, fmt.Errorf(`a schema is an object with the strings "type" and "schema": %w`, err)
	}
	switch text := strings.TrimPrefix(s.Text, "\uFEFF"); s.Type {
	case "avro":
		s.Format = "Avro"
		err = s.useAvro(text)
	case "protobuf":
		s.Format = "Protobuf"
		err = s.useProtobuf(text)
	default:
		return nil, fmt.Errorf("the type of a schema is avro or protobuf, not %q", s.Type)
	}
	if err != nil {
		return nil, fmt.Errorf("the %s schema cannot be used: %w", s.Format, err)
	}
	return s, nil
}

// JSON decodes a value, which may be bare or framed by a schema registry's serializer.
func (s *Schema) JSON(value []byte) ([]byte, error) {
	if len(value) > MaxValue {
		return nil, errTooLarge
	}
	return s.decode(value)
}

// Encode converts JSON to a bare value: it has no id, since no registry knows the schema.
func (s *Schema) Encode(text []byte) ([]byte, error) {
	if len(text) > MaxValue {
		return nil, errTooLarge
	}
	return s.encode(text)
}

// Avro's single-object encoding starts with this marker and a fingerprint of the schema.
const (
	singleObjectMarker     = "\xc3\x01"
	singleObjectHeaderSize = 10
)

func (s *Schema) useAvro(text string) error {
	c, err := Compile(Source{Format: Avro, Text: text}, Options{Lenient: true})
	if err != nil {
		return err
	}
	s.encode = c.Encode
	s.decode = func(value []byte) ([]byte, error) {
		// An unframed value can start like a header, so accept a header only if the rest
		// decodes.
		_, rest, framed := CutID(value)
		if len(value) >= singleObjectHeaderSize && bytes.HasPrefix(value, []byte(singleObjectMarker)) {
			rest, framed = value[singleObjectHeaderSize:], true
		}
		text, err := c.Decode(rest)
		if err != nil && framed {
			return c.Decode(value)
		}
		return text, err
	}
	return nil
}

func (s *Schema) useProtobuf(text string) error {
	p, _, err := linkProto(document{text: text}, nil, Options{Lenient: true})
	if err != nil {
		return err
	}
	usual, err := p.findMessage(s.Message)
	if err != nil {
		return err
	}
	s.encode = func(text []byte) ([]byte, error) {
		payload, err := p.encode(s.Message, text)
		if err != nil {
			return nil, err
		}
		return payload[len(messageIndexes(usual)):], nil
	}
	s.decode = func(value []byte) (text []byte, err error) {
		kind := usual
		if _, payload, framed := CutID(value); framed { // unambiguous: no Protobuf field starts with a zero byte
			if kind, value, err = p.cutIndexes(payload); err != nil {
				return nil, err
			}
		}
		m, err := p.unmarshal(kind, value)
		if err != nil {
			return nil, err
		}
		if len(value) > 0 && len(m.GetUnknown()) == len(value) {
			return nil, fmt.Errorf("it has no field of %s", kind.FullName())
		}
		return p.toJSON(m)
	}
	return nil
}
