package record

import "bytes"

// The headers in which a protocol or the broker encodes what only its own readers need
// (docs/protocol/mapping.md).
const (
	HeaderAMQPProperties  = "amqp.properties"
	HeaderAMQPBlindCopies = "amqp.bcc"
	HeaderSQSTypes        = "sqs.types"
	HeaderRedisFields     = "redis.fields"
	HeaderOrigin          = "polylog.origin"
)

// RenamedPrefix is put before the name of a header that would hide a record's key or value
// from a reader whose protocol shows them all under one set of names.
const RenamedPrefix = "header."

// InternalHeader reports whether a header is one of the above. Kafka readers see those, and
// readers of other protocols do not.
func InternalHeader(name []byte) bool {
	switch string(name) {
	case HeaderAMQPProperties, HeaderAMQPBlindCopies, HeaderSQSTypes, HeaderRedisFields, HeaderOrigin:
		return true
	}
	return false
}

// Equal reports whether two lists have the same headers in the same order and encoding.
func (h Headers) Equal(o Headers) bool { return bytes.Equal(h.raw, o.raw) }
