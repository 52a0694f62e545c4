package wal

import (
	"errors"
	"fmt"
)

var (
	// ErrLogDead reports that a write or sync of the WAL has failed. The disk's contents are
	// unknown from then on, so nothing more is acknowledged and no sync is retried. The error
	// wraps the cause.
	ErrLogDead = errors.New("the write-ahead log has failed")
	// ErrClosed reports a call after Close.
	ErrClosed = errors.New("the write-ahead log is closed")
	// ErrNoSpace reports that the disk has no space for the next file and the pooled ones are
	// held for batches with Reserve. Nothing was written, and the WAL remains usable.
	ErrNoSpace = errors.New("no space for another wal file")
	// ErrTooLarge reports a body larger than MaxBody or a hard state above its
	// limit. Nothing of the batch was written.
	ErrTooLarge = errors.New("frame too large for a wal file")
	// ErrNoFile reports a file that the WAL does not have, or has freed.
	ErrNoFile = errors.New("no such wal file")
)

// CorruptionError reports that bytes known to have been durable are damaged or
// missing. It is never repaired silently: a member that lost what it
// acknowledged must not vote or lead.
type CorruptionError struct {
	File   FileNum
	Path   string
	Offset int64  // where in the file the first bad frame begins
	Reason string // what is wrong there
	Hint   string // what the operator can do
}

// hintDamage tells the operator how to recover.
const hintDamage = "the log is not opened, since acknowledged data is missing here: restore the file from a copy, " +
	"or let this node join again as a new member; `polylog debug wal dump` lists what is left"

func (e *CorruptionError) Error() string {
	return fmt.Sprintf("wal file %s is damaged at offset %d: %s; %s", e.Path, e.Offset, e.Reason, e.Hint)
}
