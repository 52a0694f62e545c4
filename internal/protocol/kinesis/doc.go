// Package kinesis serves Amazon Kinesis Data Streams over the broker; clients only need to
// change their endpoint. Package aws has the encodings and the signatures.
//
// A stream is a topic, and a Kinesis shard is an offset range of one of its partitions
// (topic.KinesisShard, ADR 26). Sequence numbers (sequence.go) and iterators (token.go) carry
// offsets, so the server keeps no positions, and reading works at any node. Kinesis-specific
// settings are stored in the topic's protocol attributes (attributes.go).
//
// # Where things are
//
// The table in api.go lists every operation with its permission and handler. Each handler is in
// a file named after what it does, with its request and response types. A request's check
// method validates it against Amazon's API model (check.go) before anything is looked up.
package kinesis
