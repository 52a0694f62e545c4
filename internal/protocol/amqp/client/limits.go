package client

import "time"

const (
	// Channel is the number of the one channel of a connection.
	Channel = 1
	// frameMax is the largest frame size that the client negotiates, in bytes.
	frameMax = 131_072
	// maxBody is the largest accepted body, in bytes. It is RabbitMQ's maximum.
	maxBody = 512 << 20
	// maxOutput is how many bytes may wait to be written before Write waits.
	maxOutput = 64 << 20
	// maxKept is the largest buffer that is used again, in bytes.
	maxKept = 2 << 20
	// The read buffer grows from minReadBuffer to maxReadBuffer when reads fill it, or to the
	// size of a larger frame.
	minReadBuffer = 4 << 10
	maxReadBuffer = 256 << 10

	// The default heartbeat interval and connection timeout are the same as in RabbitMQ's own
	// client.
	defaultHeartbeat = 10 * time.Second
	defaultTimeout   = time.Minute
)
