package polylog

import "time"

const (
	// fetchWait is how long the source waits for records.
	fetchWait = time.Second
	// minPartitionBytes is the least that a fetch reads from a partition with records.
	minPartitionBytes = 64 << 10
	// maxFetchBytes bounds the size that a fetch may ask for.
	maxFetchBytes = 16 << 20
	// maxListed bounds the topics or partitions of one request, which then fits the 1 MiB that /v1/ accepts.
	maxListed = 1500
	// maxWants bounds the partitions of one fetch, for the same reason.
	maxWants = 20_000
	// requestTimeout bounds a request with its response, and maxResponseBytes that response.
	requestTimeout   = time.Minute
	maxResponseBytes = 512 << 20
	// statesAtOnce bounds the commands with state that are in flight.
	statesAtOnce = 64
)
