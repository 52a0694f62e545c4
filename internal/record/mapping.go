package record

import "bytes"

// Internal headers, in which a protocol or the broker stores data that only its own readers
// need (docs/reference/mapping.md).
const (
	HeaderAMQPProperties  = "amqp.properties"
	HeaderAMQPBlindCopies = "amqp.bcc"
	HeaderSQSTypes        = "sqs.types"
	HeaderSQSNamedTypes   = "sqs.types:named"
	HeaderRedisFields     = "redis.fields"
	HeaderOrigin          = "polylog.origin"
)

// RenamedPrefix escapes header names for protocols that show a record's key, value and headers
// in one namespace. A header gets the prefix if its Stem is a name that the protocol reserves:
// "key" becomes "header.key", and "header.key" becomes "header.header.key". So distinct names
// stay distinct, and no header takes a reserved name.
const RenamedPrefix = "header."

// Stem returns a header name without any leading RenamedPrefix. The result aliases name.
func Stem(name []byte) []byte {
	for len(name) >= len(RenamedPrefix) && string(name[:len(RenamedPrefix)]) == RenamedPrefix {
		name = name[len(RenamedPrefix):]
	}
	return name
}

// InternalHeader reports whether name is one of the internal headers, such as HeaderOrigin.
// Kafka clients see internal headers, and clients of other protocols do not.
func InternalHeader(name []byte) bool {
	switch string(name) {
	case HeaderAMQPProperties, HeaderAMQPBlindCopies, HeaderSQSTypes, HeaderSQSNamedTypes, HeaderRedisFields, HeaderOrigin:
		return true
	}
	return false
}

// Headers for AMQP 1.0 and MQTT. Clients may use the same names for data of their own, so these are internal
// only if their value starts with Marker.
const (
	HeaderAMQPSections    = "amqp.sections"
	HeaderAMQPAnnotations = "amqp.annotations"
	HeaderMQTTPublish     = "mqtt.publish"

	// Marker cannot start a UTF-8 text. Its last byte is the version of the value's format.
	Marker = "\xffPL\x01"
)

// HiddenHeader reports whether a header is internal, by its name alone or with its Marker.
func HiddenHeader(name, value []byte) bool {
	switch string(name) {
	case HeaderAMQPSections, HeaderAMQPAnnotations, HeaderMQTTPublish:
		return bytes.HasPrefix(value, []byte(Marker))
	}
	return InternalHeader(name)
}

// Equal reports whether two lists have the same headers in the same order and encoding.
func (h Headers) Equal(o Headers) bool { return bytes.Equal(h.raw, o.raw) }
