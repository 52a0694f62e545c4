package lease

import "github.com/polylog-mq/polylog/internal/record"

// ID identifies one lease of one record, so that a late settlement never affects a
// newer lease. It is opaque to protocols, which may keep it indefinitely.
type ID struct {
	Partition record.PartitionID
	Offset    record.Offset
	// Term is the term of the leader that granted the lease, and Counter is its number within
	// that term.
	Term    record.Term
	Counter uint64
}

// Outcome is what becomes of a leased record.
type Outcome uint8

// The outcomes.
const (
	// Accept: the work is done, the record is settled.
	Accept Outcome = iota
	// Release requeues the record at its original position, flagged as redelivered.
	Release
	// ReleaseCounted requeues the record and counts the attempt towards the delivery limit and
	// the retry policy.
	ReleaseCounted
	// Reject dead-letters the record, or drops it if the queue has no dead-letter target.
	Reject
	// ReleaseUnsent undoes a first delivery that no client has seen, so the next one is not flagged as
	// redelivered. It is never logged, and timed leases cannot have it.
	ReleaseUnsent
)
