package stomp

import "time"

const (
	// maxHead bounds a frame without the body of a SEND, in bytes. maxConnect does so before the login.
	maxHead    = 64 << 10
	maxConnect = 8 << 10
	// maxHeaders bounds the headers of a frame.
	maxHeaders = 256
	// smallFrame is how many bytes of an incomplete SEND wait in the read buffer. The channel assembles a
	// larger one. It also bounds the scratch buffers that a connection keeps.
	smallFrame = 4 << 10

	// maxSubscriptions and maxTransactions bound those of a connection.
	maxSubscriptions = 16_384
	maxTransactions  = 256
	// maxDeferred bounds the bytes of the receipts and acknowledgements in a connection's open
	// transactions. An acknowledgement counts as ackBytes.
	maxDeferred = 2 << 20
	ackBytes    = 24
	// maxWaitingReceipts is the size of unsent receipts, in bytes, at which reading waits for them.
	maxWaitingReceipts = 128 << 10
	// maxDeclared is how many declared queues a connection remembers. It declares a forgotten one again.
	maxDeclared = 16_384

	// minHeartbeat is the shortest interval of heartbeats.
	minHeartbeat = time.Second
	// missedHeartbeats is the number of intervals for which a client may be silent.
	missedHeartbeats = 3
)
