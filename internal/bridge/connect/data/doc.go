// Package data is Kafka Connect's data model: the schemas and values that pass between connectors,
// transforms and converters.
//
// A Value has 24 bytes and points to memory that it does not own, so building a record allocates
// nothing. Values are read-only: code that changes a record builds new values in an Arena.
//
// A Schema is immutable once it is in use. Converters and transforms cache their work by the schema's
// address, so a connector creates a schema once and keeps it until the table changes. Data without
// a schema, such as plain JSON, has a nil schema and maps in place of structs.
package data
