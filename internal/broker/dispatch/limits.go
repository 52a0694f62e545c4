package dispatch

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Limits.
const (
	// pumpRecords is how many records a queue delivers before others of its shard
	// have their turn.
	pumpRecords = 1024
	// A queue is behind when behindBytes wait in it, and no longer when twice
	// as many do, as long as its consumers took something within promptTime.
	// The read cache for all queues together is four times as large;
	// recordOverhead is a record's approximate size in the log without its
	// body.
	behindBytes    = 16 << 20
	promptTime     = 10 * time.Millisecond
	recordOverhead = 96
	// windowTime is for about how long a delivery window lasts.
	windowTime = 10 * time.Millisecond
	// readLeast and readBytes bound how much of a queue is read at a time,
	// keptReadings is how many queues of a shard keep what they have read, and
	// arenaBytes how much memory is taken at a time for records that were
	// compressed.
	readLeast = 2 << 10
	readBytes = 32 << 10
	// diskBytes bounds one read of a queue from disk. While one piece is
	// delivered, readingsAhead more are read, and the store prefetches up to
	// drainAhead further bytes into its read-ahead memory.
	diskBytes     = 256 << 10
	readingsAhead = 2
	drainAhead    = 4 << 20
	keptReadings  = 16
	// idleItems is the largest capacity of a list that a queue or consumer
	// keeps for reuse.
	idleItems  = 32
	arenaBytes = 64 << 10
	// maxLetters bounds the dead letters of one move, transferBytes is the size
	// at which no more are added.
	maxLetters    = shard.MaxLetters
	transferBytes = 256 << 10
	// maxReceive bounds the records of one Receive or Claim; none are added
	// once they reach receiveBytes. maxOwner bounds an owner's name, in bytes.
	maxReceive   = 1 << 12
	receiveBytes = 1 << 20
	maxOwner     = 255
	// attemptMs is how long a Receive can be repeated, in ms. attemptsKept is
	// how many attempts are kept before expired ones are pruned.
	attemptMs    = 5 * 60 * 1000
	attemptsKept = 1 << 10
	// maxHanding and handingBytes bound a queue's pending deliveries: at either
	// limit it assigns no more records.
	maxHanding   = 1 << 12
	handingBytes = 4 << 20
	// handOverWithin is the maximum age of the proof that this node leads when
	// it hands over a record of a queue with message groups or a single active
	// consumer. A new leader waits handOverGrace, which is longer, so that the
	// old one has handed over its last record by then, or never will.
	handOverWithin = 500 * time.Millisecond
	handOverGrace  = 750 * time.Millisecond
	// reportItems bounds the items of one report; reportSize is the size
	// accounted for it. reportPause is the delay of a report that no caller
	// waits for.
	reportItems = 1 << 14
	reportSize  = 1 << 12
	reportPause = 5 * time.Millisecond

	// floorLag is roughly how many records can be settled above the floor of a
	// queue that is consumed in order.
	floorLag = 1 << 13

	// maxKnownRoutes and maxKnownTargets bound what a router remembers: keys, and
	// the queues that they lead to.
	maxKnownRoutes  = 1024
	maxKnownTargets = 1 << 16

	// streamRead is how many bytes of a stream are read at a time for a reader, and
	// lastLooks how far from the end its last record is looked for: markers of
	// transactions may follow it.
	streamRead = 64 << 10
	lastLooks  = 16

	// maxWaiting bounds the offsets that Waiting examines.
	maxWaiting = 1 << 16
)
