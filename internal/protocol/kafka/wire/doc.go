// Package wire encodes and decodes the Kafka protocol: frames and headers, the layouts (shapes)
// of all served requests, and hand-written parsers and encoders for the requests that carry
// records. It does no I/O. Everything else is encoded and decoded by kmsg, after Check has
// validated it.
package wire
