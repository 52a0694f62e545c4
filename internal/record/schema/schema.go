// Package schema turns Avro and Protobuf values into JSON, so that people can read and
// search them. It is for display only: the broker never checks a message against a schema.
package schema

import (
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

// MaxValue is the size in bytes of the largest value that is decoded.
const MaxValue = 1 << 20

// Schema decodes values. It may be used from any goroutine.
type Schema struct {
	Definition
	// Format is "Avro" or "Protobuf".
	Format string
	decode func([]byte) ([]byte, error)
}

// Parse compiles a Definition that is given as JSON of at most maxLen bytes. It must come
// from an administrator, because the schema determines the cost of decoding.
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
		s.decode, err = compileAvro(text)
	case "protobuf":
		s.Format = "Protobuf"
		s.decode, err = compileProtobuf(text, s.Message)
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
		return nil, fmt.Errorf("values of more than %d bytes are not decoded", MaxValue)
	}
	return s.decode(value)
}

// cutRegistryHeader removes the header of Confluent's wire format: a zero byte and a four-byte
// schema id.
func cutRegistryHeader(value []byte) (rest []byte, found bool) {
	const size = 5
	if len(value) < size || value[0] != 0 {
		return value, false
	}
	return value[size:], true
}
