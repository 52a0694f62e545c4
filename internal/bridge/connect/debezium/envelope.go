package debezium

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// Transforms returns the classes of the transforms.
func Transforms() []*plugin.TransformClass {
	return []*plugin.TransformClass{unwrapClass, outboxClass, routerClass}
}

// Operation returns the field "op" of a change event, or "" for any other value. An event is known by
// the name of its schema, or without a schema by its fields.
func Operation(value data.Datum) string {
	if value.Schema != nil && !strings.HasSuffix(value.Schema.Name, ".Envelope") {
		return ""
	}
	if _, hasAfter := value.Field("after"); value.Schema == nil && (!hasAfter || Source(value, "connector").Value.IsNull()) {
		return ""
	}
	op, _ := value.Field("op")
	return op.Value.Text()
}

// Source returns a field of a change event's "source", or null.
func Source(event data.Datum, name string) data.Datum {
	source, _ := event.Field("source")
	field, _ := source.Field(name)
	return field
}

// schemaCache holds what a transform has derived from schemas.
type schemaCache[K comparable, V any] map[K]V

// get returns the value for a key, which derive makes if it is missing.
func (c *schemaCache[K, V]) get(key K, derive func() (V, error)) (value V, err error) {
	const maxEntries = 1024
	value, found := (*c)[key]
	if found {
		return value, nil
	}
	value, err = derive()
	if err == nil {
		if *c == nil || len(*c) >= maxEntries {
			*c = schemaCache[K, V]{}
		}
		(*c)[key] = value
	}
	return value, err
}

// withOptional returns a copy of a schema that is optional or not.
func withOptional(s *data.Schema, optional bool) *data.Schema {
	changed := *s
	changed.Optional = optional
	return &changed
}

// OldKeyHeader marks the create event of a row whose key an update has changed.
const OldKeyHeader = "__debezium.oldkey"

// NewKeyHeader marks the delete event and the tombstone of such a row.
const NewKeyHeader = "__debezium.newkey"
