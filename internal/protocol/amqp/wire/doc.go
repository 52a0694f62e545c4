// Package wire encodes and decodes AMQP 0-9-1 as RabbitMQ and its clients use it: the protocol
// header, frames, methods, content headers and field tables. It does no I/O.
//
// A method is a struct with a single walk over its fields for both encoding and decoding, so
// the two cannot disagree. Parsed byte slices alias the input. Where RabbitMQ departs from the
// specification (field tags, the id of exchange.unbind-ok, extra bits), this package follows
// RabbitMQ, as clients do.
package wire
