package link

import "time"

const (
	// DefaultPrefetch is the default prefetch count, as in RabbitMQ.
	DefaultPrefetch = 1000
	// DefaultDelay is the default reconnect delay, as in RabbitMQ.
	DefaultDelay = 5 * time.Second

	// stopTime is how long a stopping session waits for outstanding confirms, and
	// finishTime how long for the close handshakes.
	stopTime   = 400 * time.Millisecond
	finishTime = 5 * time.Second
	// refusedPause is the back-off after the destination nacks a message, which the
	// source redelivers immediately.
	refusedPause = time.Second
	// throttledMessages is how many messages a Throttle sends one at a time after its last refusal or wait, and
	// roomInterval how often it looks for room.
	throttledMessages = DefaultPrefetch
	roomInterval      = 100 * time.Millisecond
	// batchBytes bounds the publishes buffered for one write.
	batchBytes = 256 << 10
)
