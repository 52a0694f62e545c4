package rabbitapi

import "time"

const (
	// maxProcesses is what RabbitMQ says of how many processes of Erlang there may be:
	// tools want a number. There is no such limit here.
	maxProcesses = 1 << 20
	// maxBody bounds a request's body, in bytes: definitions can be long.
	maxBody = 64 << 20
	// maxValues bounds the JSON values of a request's body, and of one imported definition.
	maxValues = 100_000
	// minValueBytes is how many bytes of imported definitions each JSON value beyond
	// maxValues must take on average.
	minValueBytes = 6
	// importsAtOnce is how many definitions of one kind are made at once.
	importsAtOnce = 256
	// maxLeftOut bounds what the report of an import names one by one, maxLogged what
	// the log does.
	maxLeftOut = 1000
	maxLogged  = 20
	// progressTime is how often an import says how far it is.
	progressTime = 500 * time.Millisecond
	// maxShort bounds names, routing keys and properties, in bytes (AMQP's short
	// strings).
	maxShort = 255
	// maxGet bounds the messages of one request for messages; with maxGetBytes of
	// bodies there are none after.
	maxGet      = 10_000
	maxGetBytes = 64 << 20
	// clientTime bounds an operation that is done as an AMQP client.
	clientTime = 30 * time.Second
	// askTime bounds how long connections are asked about themselves.
	askTime = 2 * time.Second
	// rateSpan is the span that rates are computed over; RabbitMQ's
	// collect_statistics_interval.
	rateSpan = 5 * time.Second
	// watchTime is how long samples are taken after somebody has looked at them.
	watchTime = 5 * time.Minute
	// maxSamples is how many are kept of each object.
	maxSamples = 13
	// governedAtOnce is how many queues are held against the policies at a time.
	governedAtOnce = 500
	// maxRated bounds the queues that are sampled.
	maxRated = 20_000
)
