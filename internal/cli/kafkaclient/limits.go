package kafkaclient

import "time"

const (
	// maxMessage is the size of the largest request or response, in bytes.
	maxMessage = 256 << 20
	// fetchBytes limits one fetch, and partitionBytes one partition in it.
	fetchBytes     = 16 << 20
	partitionBytes = 4 << 20
	// fetchWait is how long the server may hold a fetch that finds no records.
	fetchWait = 500 * time.Millisecond
	// idleCheck is how long a read waits for records before it checks the partitions itself.
	idleCheck = time.Second
	// responseGrace is how long after the timeout a response is still awaited, so that a server
	// that was given the same timeout can report why it failed.
	responseGrace = 500 * time.Millisecond
	// headStart is how long a bootstrap server may be silent before the next one is asked too.
	headStart = time.Second
	// outageProbe limits the request that looks for the cause of a missing leader.
	outageProbe = 2 * time.Second
	// peekBytes is how much of a partition is fetched to find its next record.
	peekBytes = 64 << 10
	// A producer flushes when it has buffered batchBytes for one partition, or flushBytes in
	// total.
	batchBytes = 512 << 10
	flushBytes = 2 << 20
	// groupTimeout is a group member's session timeout and rebalance timeout.
	groupTimeout = 30 * time.Second
	// retryFirst and retryMost are the shortest and the longest pause before a retry.
	retryFirst = 50 * time.Millisecond
	retryMost  = time.Second
)
