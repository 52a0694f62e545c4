// Package amqpdata encodes and decodes AMQP 0-9-1's elementary fields and message
// properties. The protocol uses it, and so does the broker for dead-lettering.
//
// Decoded byte slices alias the input.
package amqpdata

import "errors"

// ErrMalformed means that the input does not decode as the expected fields.
var ErrMalformed = errors.New("malformed fields")

// MaxShort is the longest short string, in bytes.
const MaxShort = 255
