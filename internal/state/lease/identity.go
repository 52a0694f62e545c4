package lease

import "github.com/polylog-mq/polylog/internal/record"

// ID identifies one lease of one record, so that a late settlement never affects a
// newer lease. It is opaque to protocols, which may keep it indefinitely.
type ID struct {
	Partition record.PartitionID
	Offset    record.Offset
	// Term is that of the leader who gave the lease, Counter its number there.
	Term    record.Term
	Counter uint64
}

// Outcome is what becomes of a leased record.
type Outcome uint8

// The verdicts.
const (
	// Accept: the work is done, the record is settled.
	Accept Outcome = iota
	// Release requeues the record at its original position, flagged as redelivered.
	Release
	// ReleaseCounted does so and counts the attempt: the delivery limit and the
	// retry policy use the count.
	ReleaseCounted
	// Reject: the record dies. It is dead-lettered if the queue says where to.
	Reject
	verdicts
)
