// Package kinesis is Amazon Kinesis Data Streams over the broker: its clients need another
// endpoint, and nothing else. Package aws has the encodings and the signatures.
//
// A stream is a topic, and a shard is a stretch of one of its partitions (topic.Stretch,
// ADR 26). Sequence numbers (sequence.go) and iterators (token.go) carry offsets, so
// reading keeps no state and works at any node. What Kinesis alone must know of a stream
// stands in the notes of its topic (notes.go).
//
// # Where things are
//
// The table in api.go lists every operation with the permission that it needs and its
// handler. Each handler stands, with its request and its answer, in a file named after
// what it does. A request's method check holds it against the constraints of Amazon's
// model (check.go) before anything is looked up.
package kinesis
