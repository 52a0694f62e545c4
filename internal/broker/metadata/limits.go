package metadata

import "time"

// Limits.
const (
	// confirmDelay bounds, in ms, the delay before the metadata log records that a shard has
	// applied a definition. Once that is logged, followers see the new topic, and the next
	// leader need not ask the shard again.
	confirmDelay = 20
	// changeTimeout is how long a change waits for a majority, changeRetryDelay the retry
	// interval.
	changeTimeout    = 10 * time.Second
	changeRetryDelay = 50 * time.Millisecond

	// sweepBatch bounds the bindings of deleted exchanges that are removed before the loop
	// yields: about 2 ms.
	sweepBatch = 1 << 10

	// recentDeletionWindow is how long a topic counts as just deleted: long enough to recreate
	// it on purpose, and shorter than producers wait for an unknown topic (sarama: 750 ms).
	// maxDeleted bounds the remembered names.
	recentDeletionWindow = 500 * time.Millisecond
	maxDeleted           = 1024

	// DefaultTrashRetention is how long a new cluster keeps a deleted object. An object that an application
	// deletes goes to the trash only if it has existed for minTrashAge.
	DefaultTrashRetention = 6 * time.Hour
	minTrashAge           = 10 * time.Minute
	// trashInterval is how often a node looks for objects to erase. An erasure counts as freed space for
	// freeingTime, until the disk shows it.
	trashInterval = time.Second
	freeingTime   = 15 * time.Second

	// A stream's segments hold at most streamSegment bytes (RabbitMQ's default) and streamSpan
	// ms. Retention removes whole segments, so a stream with a size or age limit gets segments
	// of 1/streamSegments of that limit, but at least minStreamSegment bytes. A message has at
	// most maxStreamMessage bytes.
	streamSegment    = 500_000_000
	streamSpan       = 7 * 86_400_000
	streamSegments   = 8
	minStreamSegment = 1 << 20
	maxStreamMessage = 17_825_792
)
