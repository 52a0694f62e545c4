package rabbitapi

import "time"

const (
	// maxProcesses is reported as the Erlang process limit, because tools expect a number.
	// Polylog has no such limit.
	maxProcesses = 1 << 20
	// maxBody bounds a request's body, in bytes: definitions can be long.
	maxBody = 64 << 20
	// maxShort bounds names, routing keys and properties, in bytes (AMQP's short
	// strings).
	maxShort = 255
	// maxGet bounds the messages that one get request returns. It also stops after maxGetBytes
	// of bodies.
	maxGet      = 10_000
	maxGetBytes = 64 << 20
	// clientTime bounds an operation that is done as an AMQP client.
	clientTime = 30 * time.Second
	// askTime bounds the wait for connections to report their state.
	askTime = 2 * time.Second
	// watchTime is how long sampling continues after the last request for rates.
	watchTime = 5 * time.Minute
	// maxSamples is the number of samples kept per object.
	maxSamples = 13
	// governedAtOnce is how many queues are matched against the policies at a time.
	governedAtOnce = 500
	// maxRated bounds the queues that are sampled.
	maxRated = 20_000
)
