package store

import "time"

// Limits of tiered objects and of reading them.
const (
	// maxObjectBytes bounds an object, except for its last batch. Positions are 32 bits wide.
	maxObjectBytes = 1 << 30
	// objectBlockBytes bounds the batches of a block, unless it has only one.
	objectBlockBytes = 1 << 20
	// objectTailBytes is how much of an object's end is read in the hope that it includes the table.
	objectTailBytes = 16 << 10

	// loadTimeout bounds a load from the bucket, including its time in the queue.
	loadTimeout = 30 * time.Second
	// loadRetryDelay is how long readers get a failed load's error before the load is repeated.
	loadRetryDelay = time.Second
	// loadLogInterval is the shortest time between two log lines about failed loads.
	loadLogInterval = 10 * time.Second
	// maxLoads bounds the concurrent requests for reads. Read-ahead gets half of them.
	maxLoads = 16
	// blocksPerLoad is how many blocks one request of read-ahead fetches.
	blocksPerLoad = 4

	// While producers write, loads get pacedBytesPerCore a second for each core, and catchUpFactor bytes for
	// each byte that is written, of which at most maxPaceCredit are saved up.
	pacedBytesPerCore = 48 << 20
	catchUpFactor     = 2
	maxPaceCredit     = 8 << 20
	// producerPause is the time without a new record after which loads have their full speed again.
	producerPause = 100 * time.Millisecond
	// maxPacedWait bounds how long the pace delays a load that a reader needs.
	maxPacedWait = 2 * time.Second

	// coldBlockMemory and coldTableMemory bound the decoded blocks and tables, in bytes.
	coldBlockMemory = 24 << 20
	coldTableMemory = 8 << 20
	// coldIdleTimeout is the time without a read after which the decoded blocks are freed.
	coldIdleTimeout = 30 * time.Second

	// The read-ahead of a reader starts at minReaderAhead bytes, and grows to maxReaderAhead.
	minReaderAhead = 4 << 20
	maxReaderAhead = 32 << 20
	// maxAheadObjects bounds the later objects that a reader's read-ahead reaches.
	maxAheadObjects = 8
	// maxNodeAhead bounds the bytes that were read ahead and are still unused. After aheadLifetime
	// they no longer count, because their reader has probably gone.
	maxNodeAhead  = 128 << 20
	aheadLifetime = 10 * time.Second
)
