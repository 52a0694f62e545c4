// Package schema compiles Avro, Protobuf and JSON schemas, compares them, and converts the
// values that they describe to and from JSON. It is pure: it knows no broker, and an import or
// a $ref never reads a file or a URL.
//
// A serializer frames a value in one of two ways:
//
//	value:  0x00 | schema id (4 bytes, big-endian) | payload
//	header: 0x01 | schema GUID (16 bytes)            and the value is the payload
//
// A Protobuf payload starts with message indexes, which select one message of the schema.
//
// Schemas and values come from untrusted users, so their size, their nesting and the work that
// they cause are bounded; see limits.go.
//
// [Compile] and [Compare] serve the schema registry. [Parse] serves the schemas that an
// administrator attaches to a topic, for values without a registered id.
package schema
