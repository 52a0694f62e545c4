package amqp

const (
	// The limits offered in connection.tune, which are RabbitMQ's defaults.
	offerFrameMax   = 131_072
	offerChannelMax = 2047
	offerHeartbeat  = 60 // seconds
	// handshakeFrame is the largest frame before connection.tune-ok, in bytes.
	// Tokens used as passwords need more than the 4096 of the specification.
	handshakeFrame = 8192
	// maxFrameBody is the hard limit on an announced body size.
	maxFrameBody = 512 << 20
)
