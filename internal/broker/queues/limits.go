package queues

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// MaxAnnotations bounds the annotations of a record, in bytes.
const MaxAnnotations = lease.MaxAnnotations

// Limits.
const (
	// pumpRecords is how many records a queue delivers before it yields to the other queues of
	// its shard.
	pumpRecords = 1024
	// A queue is behind (see Queue.Behind) while its backlog is between behindBytes and twice
	// that, and its consumers received a record within activeWithin. The read cache for all
	// queues together is four times behindBytes. recordOverhead is a record's approximate size
	// in the log without its body.
	behindBytes    = 16 << 20
	activeWithin   = 10 * time.Millisecond
	recordOverhead = 96
	// windowTime is roughly how long consumers take to use up one step of the delivery window.
	windowTime = 10 * time.Millisecond
	// minReadBytes and maxReadBytes bound one read of a queue, maxBufferedQueues bounds the
	// queues of a shard that keep their read buffers, and arenaBytes is the allocation size for
	// decompressed records.
	minReadBytes = 2 << 10
	maxReadBytes = 32 << 10
	// diskReadBytes bounds one read of a queue from disk. While one buffer is delivered,
	// buffersAhead more are read, and the store prefetches up to drainAhead further bytes
	// into its read-ahead memory.
	diskReadBytes     = 256 << 10
	buffersAhead      = 2
	drainAhead        = 4 << 20
	maxBufferedQueues = 16
	// largeReadBytes is the size above which a batch is not read ahead, and not kept after its
	// delivery.
	largeReadBytes = 2 << 20
	// maxEarlierBuffers and maxEarlierBytes bound the batches that a queue keeps for further requeued records.
	maxEarlierBuffers = 16
	maxEarlierBytes   = 1 << 20
	// maxReusedCap is the largest capacity of a list that a queue or consumer
	// keeps for reuse.
	maxReusedCap = 32
	arenaBytes   = 64 << 10
	// maxDeadLetters bounds the dead letters of one move, transferBytes is the size
	// at which no more are added.
	maxDeadLetters = shard.MaxLetters
	transferBytes  = 256 << 10
	// maxReceive bounds the records of one Receive; none are added
	// once they reach receiveBytes. maxOwner bounds an owner's name, in bytes.
	maxReceive   = 1 << 12
	receiveBytes = 1 << 20
	maxOwner     = 255
	// attemptWindowMs is how long a Receive can be repeated, in ms. attemptsPruneAt is
	// how many attempts are kept before expired ones are pruned.
	attemptWindowMs = 5 * 60 * 1000
	attemptsPruneAt = 1 << 10
	// maxPending and maxPendingBytes bound a queue's pending deliveries: at either
	// limit it assigns no more records.
	maxPending      = 1 << 12
	maxPendingBytes = 4 << 20
	// leaderLease is the maximum age of this node's leadership confirmation when it delivers a
	// record of a queue with message groups or a single active consumer. A new leader waits
	// newLeaderGrace, which is longer, so that the old leader can no longer deliver by then.
	leaderLease    = 500 * time.Millisecond
	newLeaderGrace = 750 * time.Millisecond
	// reportItems bounds the items of one report; reportSize is the size
	// accounted for it. reportDelay is the delay of a report that no caller
	// waits for.
	reportItems = 1 << 14
	reportSize  = 1 << 12
	reportDelay = 5 * time.Millisecond

	// settledLag is roughly how many records can be settled above the first unsettled offset of a
	// queue that is consumed in order.
	settledLag = 1 << 13

	// maxCachedRoutes and maxCachedTargets bound a router's cache: the routing keys, and the
	// total of their target queues.
	maxCachedRoutes  = 1024
	maxCachedTargets = 1 << 16

	// streamReadBytes is the size of one read for a stream's reader. lastRecordScan is how many
	// offsets before the end are searched for the last record, since transaction markers may
	// follow it.
	streamReadBytes = 64 << 10
	lastRecordScan  = 16

	// maxWaiting bounds the offsets that Waiting examines.
	maxWaiting = 1 << 16
	// reservationTimeout is how long Reserve suspends deliveries if no Discard follows.
	reservationTimeout = 30 * time.Second
)
