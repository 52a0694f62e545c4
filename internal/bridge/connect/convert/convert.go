// Package convert has Kafka Connect's converters, which translate between the bytes of a record and
// the values of package data. Avro, Protobuf and JSON Schema use a schema registry.
//
// A null value is always null bytes, whatever its schema. No error quotes a record's data.
package convert

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// The names of the converters that are defaults.
const (
	JSONClass      = "org.apache.kafka.connect.json.JsonConverter"
	ByteArrayClass = "org.apache.kafka.connect.converters.ByteArrayConverter"
	HeaderClass    = "org.apache.kafka.connect.storage.SimpleHeaderConverter"
)

// maxCachedSchemas bounds the schemas for which a converter keeps its work.
const maxCachedSchemas = 4096

// Class is a kind of converter.
type Class struct {
	// Names are the values of key.converter and value.converter. The first is the main one.
	Names []string
	Doc   string
	// Settings are named without a prefix such as "value.converter.".
	Settings []plugin.Setting
	// New returns a converter for one task.
	New func(config *plugin.Config, side Side) Converter
}

// Side is what a converter is used for.
type Side struct {
	// Key is set for keys.
	Key      bool
	Registry Registry
	// Outside, if not nil, is the way to the registry that the converter's settings name, which replaces Registry.
	Outside *plugin.Host
}

// Registry is the schema registry, as a connector's owner may use it. Its methods may block. An error
// that is not about the record is Fatal or plugin.Temporary.
type Registry interface {
	// ID returns the id of a schema in a subject. With register, it adds a schema that is missing.
	ID(ctx context.Context, subject string, source schema.Source, register bool) (int32, error)
	// Schema returns the schema that a record of a topic names.
	Schema(topic string, ref schema.Ref) (*schema.Compiled, error)
}

// Converter converts keys or values. It is not safe for concurrent use.
type Converter interface {
	// Encode appends the bytes of a value that is not null.
	Encode(ctx context.Context, dst []byte, topic string, d data.Datum) ([]byte, error)
	// Decode converts bytes that are not nil. The value points into raw and the arena.
	Decode(topic string, raw []byte, headers record.Headers, arena *data.Arena) (data.Datum, error)
}

// Fatal is an error of the Registry that errors.tolerance must not skip, such as a missing right.
type Fatal struct{ Err error }

// Error returns the text of Err.
func (f Fatal) Error() string { return f.Err.Error() }

// Unwrap returns Err.
func (f Fatal) Unwrap() error { return f.Err }

// Classes returns all converters.
func Classes() []*Class {
	bytes := plainClass(ByteArrayClass, "The bytes as they are.", bytesConverter{})
	// Debezium's are the same unless they have a delegate, whose settings are refused.
	bytes.Names = append(bytes.Names, "io.debezium.converters.BinaryDataConverter", "io.debezium.converters.ByteBufferConverter")
	return []*Class{
		jsonClass(),
		plainClass("org.apache.kafka.connect.storage.StringConverter", "UTF-8 text.", stringConverter{}, plugin.Setting{
			Name: "converter.encoding", Aliases: []string{"encoding"}, Support: plugin.Refused, Values: []string{"UTF-8", "UTF8"},
		}),
		bytes,
		plainClass("org.apache.kafka.connect.converters.IntegerConverter", "An integer of 4 bytes.", numberConverter{4, optional(data.TypeInt32)}),
		plainClass("org.apache.kafka.connect.converters.LongConverter", "An integer of 8 bytes.", numberConverter{8, optional(data.TypeInt64)}),
		plainClass(HeaderClass, "For headers: text as it is, bytes in Base64, and everything else as JSON.", headerConverter{}),
		registryClass("io.confluent.connect.avro.AvroConverter", "Avro", avroFormat),
		registryClass("io.confluent.connect.protobuf.ProtobufConverter", "Protobuf", protobufFormat, protobufSettings()...),
		registryClass("io.confluent.connect.json.JsonSchemaConverter", "JSON Schema", jsonSchemaFormat, decimalFormatSetting()),
	}
}

func optional(t data.Type) *data.Schema { return &data.Schema{Type: t, Optional: true} }

var errNull = errors.New("a value is null, but its schema is not optional")

// checked returns the value to write for a schema, which may be nil: v itself or, with defaults, the
// default in place of null.
func checked(s *data.Schema, v data.Value, defaults bool) (data.Value, error) {
	switch {
	case s == nil && v.Kind() == data.KindStruct:
		return v, errors.New("a struct has no schema")
	case s == nil:
	case v.IsNull() && !s.Default.IsNull() && (defaults || !s.Optional):
		return s.Default, nil
	case v.IsNull() && !s.Optional:
		return v, errNull
	case v.IsNull():
	case v.Kind() != s.Type.Kind():
		return v, fmt.Errorf("the value is of the kind %s, but its schema has the type %s", v.Kind(), s.Type)
	case s.Type == data.TypeStruct && len(v.Items()) != len(s.Fields):
		return v, fmt.Errorf("a struct has %d values for %d fields", len(v.Items()), len(s.Fields))
	}
	return v, nil
}

// checkedBinary is checked for a format that has no text for numbers, and so would have to round a long one.
func checkedBinary(s *data.Schema, v data.Value, defaults bool) (data.Value, error) {
	v = v.Narrowed()
	if v.Digits() != "" {
		return v, errors.New("a number has more digits than a double holds: use JsonConverter, or write the number as a string")
	}
	return checked(s, v, defaults)
}

func inField(name string, err error) error { return fmt.Errorf("field %q: %w", name, err) }

// remember adds an entry to a cache, which it empties when it is full.
func remember[K comparable, V any](cache *map[K]V, key K, value V) {
	if *cache == nil || len(*cache) >= maxCachedSchemas {
		*cache = map[K]V{}
	}
	(*cache)[key] = value
}

// hasTextKeys reports whether a map's schema allows it to be written as an object.
func hasTextKeys(s *data.Schema) bool { return s.Key.Type == data.TypeString && !s.Key.Optional }

// entrySchema returns the schema of a map's entries, for formats that write them as structs.
func entrySchema(s *data.Schema) *data.Schema {
	return &data.Schema{Type: data.TypeStruct, Fields: []data.Field{{Name: "key", Schema: s.Key}, {Name: "value", Schema: s.Element}}}
}

// stack collects the items of nested arrays and maps, whose number is not known in advance.
type stack []data.Value

// pop moves the items from start on into the arena.
func (s *stack) pop(start int, arena *data.Arena) []data.Value {
	items := arena.Values(len(*s) - start)
	copy(items, (*s)[start:])
	*s = (*s)[:start]
	return items
}

// NamesSchema reports whether a converter's bytes hold a value's schema or its id, and so change with the schema.
func NamesSchema(c Converter) bool {
	switch c := c.(type) {
	case *jsonConverter:
		return c.enveloped
	case *registryConverter:
		return true
	}
	return false
}

// KeepsBytes reports whether a converter passes bytes on as they are.
func KeepsBytes(c Converter) bool {
	_, is := c.(bytesConverter)
	return is
}

// ReadsText reports whether a converter reads any bytes as a string.
func ReadsText(c Converter) bool {
	_, is := c.(stringConverter)
	return is
}
