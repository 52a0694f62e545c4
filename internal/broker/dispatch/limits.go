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
	// A queue is behind when behindBytes wait in it, and no longer when twice as
	// many do, as long as its consumers took something within promptTime. What is
	// kept in memory for readers, of all queues together, is four times as much;
	// recordOverhead is about what a record takes in the log beside its body.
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
	// diskBytes bounds what is read of a queue at a time if it must come from the
	// disk. While one piece is delivered readingsAhead more are read, and the store
	// reads up to drainAhead bytes behind them into the memory that it has for that.
	diskBytes     = 256 << 10
	readingsAhead = 2
	drainAhead    = 4 << 20
	keptReadings  = 16
	// idleItems is how long a list may be that a queue or a consumer keeps for the
	// next time.
	idleItems  = 32
	arenaBytes = 64 << 10
	// maxLetters bounds the dead letters of one move, transferBytes from which size
	// on no more are added.
	maxLetters    = shard.MaxLetters
	transferBytes = 256 << 10
	// maxReceive bounds the records of one Receive or Claim, receiveBytes from
	// which size on no more are added, and maxOwner the name of an owner in bytes.
	maxReceive   = 1 << 12
	receiveBytes = 1 << 20
	maxOwner     = 255
	// attemptMs is for how many ms a Receive can be repeated, attemptsKept how many are
	// known before those that cannot any more are looked for.
	attemptMs    = 5 * 60 * 1000
	attemptsKept = 1 << 10
	// maxHanding and handingBytes bound what a queue has given and not handed
	// over yet: it gives no more until then.
	maxHanding   = 1 << 12
	handingBytes = 4 << 20
	// handOverWithin is how old the proof may be that this node leads when it
	// hands over a record of a queue with message groups or a single active
	// consumer. A new leader waits handOverGrace, which is longer, so that the
	// old one has handed over its last by then, or never will.
	handOverWithin = 500 * time.Millisecond
	handOverGrace  = 750 * time.Millisecond
	// reportItems bounds what one report tells, reportSize is what it is charged.
	// reportPause is how long a report is delayed that no caller waits for.
	reportItems = 1 << 14
	reportSize  = 1 << 12
	reportPause = 5 * time.Millisecond

	// floorLag is how many records may be settled above a queue's floor as long
	// as it is worked on in order, about.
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

	// maxWaiting bounds the offsets that Waiting looks at.
	maxWaiting = 1 << 16
)
