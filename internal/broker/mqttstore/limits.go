package mqttstore

import "time"

const (
	// MaxBytes bounds a session with its will and state, and a retained message without member.LargeItems.
	MaxBytes = 400 << 10
	// maxRetained bounds the payload and the properties of a retained message.
	maxRetained = 4 << 20
	// PageBytes bounds a page of FindRetained, unless it has only one message.
	PageBytes = 64 << 10
	// pageOverhead is what an item adds to a page beside its name and value. pageSteps bounds the items that one
	// page examines.
	pageOverhead = 128
	pageSteps    = 1024

	// smallSession is the size up to which a session may be exempt from the items' memory limit.
	smallSession = 2 << 10

	// evictionTimeout is how long a former owner has to answer. It exceeds shard.MaxDelay, after which the
	// commands of a node that is cut off are dropped.
	evictionTimeout = 2500 * time.Millisecond
	// takeoverTimeout is the time after which a takeover starts no further attempt.
	takeoverTimeout = 15 * time.Second
	// endTimeout is how long the caller of End waits at most.
	endTimeout = 3 * time.Second
	// The pause before a failed release is repeated doubles from firstRetry to lastRetry.
	firstRetry = 250 * time.Millisecond
	lastRetry  = 8 * time.Second

	sweepInterval = 500 * time.Millisecond
	// maxWills bounds a node's wills in flight. batchSize bounds the sessions that the sweep works on, and is lower
	// so that connecting clients do not queue behind the sweep.
	maxWills  = 256
	batchSize = 128
	// reviewBatch is how many sessions of a shard have their rights checked in one sweep.
	reviewBatch = 256
)
