package redis

import "time"

// Limits.
const (
	// maxArgs is how many arguments a command has at most (Redis: 1024 * 1024), and
	// maxBulk how many bytes one of them: what fits into a record with some room for the
	// others.
	maxArgs = 1 << 20
	maxBulk = 16 << 20
	// maxCommand bounds a command in all, in bytes.
	maxCommand = 64 << 20
	// Who has not said who it is, and must, may send little (Redis: the same).
	maxStrangeArgs = 10
	maxStrangeBulk = 16 << 10

	// firstBuffer is how much is read at a time at first, keptBuffer the largest buffer
	// that is kept for the next command.
	firstBuffer = 16 << 10
	keptBuffer  = 64 << 10
	// trustedRead is how much is taken of a command's word about its length.
	trustedRead = 128 << 10

	// gathered is how many bytes of answers are gathered before they are written.
	gathered = 64 << 10
	// maxReply bounds one answer, in bytes.
	maxReply = 256 << 20
	// maxListed bounds the pending entries that one answer lists.
	maxListed = 1 << 20

	// A batch of entries is handed over when it has so many, or so many bytes.
	maxBatchCount = 1 << 10
	maxBatchBytes = 256 << 10
	// maxOpen is how many batches, each for another stream, are being filled at a time.
	maxOpen = 16
	// maxKeptBatch is the largest batch whose memory is kept.
	maxKeptBatch = 1 << 20

	// What is read of a log at a time, in bytes.
	leastRead = 256
	mostRead  = 1 << 20

	// knownStreams is how many streams a connection remembers by their keys.
	knownStreams = 1 << 10
	// maxScanHidden bounds the keys that one SCAN passes over because the client may not
	// describe them.
	maxScanHidden = 1 << 10
	// maxCachedCounts bounds the counts of streams that are kept for clients with restricted
	// rights.
	maxCachedCounts = 1 << 10
	// maxQueued is how many commands a transaction has at most, and maxQueuedBytes how
	// many bytes in all.
	maxQueued      = 1 << 16
	maxQueuedBytes = 64 << 20

	// defaultTrimStep is how many entries a trim with ~ removes at a time, and trimSteps how
	// many such steps it takes without a LIMIT (Redis: the same).
	defaultTrimStep = 100
	trimSteps       = 100

	// watchLease is how long a node that dies within a transaction with WATCH holds up
	// others, and watchRetry how often they try.
	watchLease = 10 * time.Second
	watchRetry = 2 * time.Millisecond
	// leastPause is the least time between two tries of a blocked read that nothing has woken.
	leastPause = 20 * time.Millisecond

	// writeTimeout is how long a client may take to read some of its answer.
	writeTimeout = 60 * time.Second
	// forever is as long as a wait without an end lasts.
	forever = 100 * 365 * 24 * time.Hour
)
