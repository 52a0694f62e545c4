package plugin

import (
	"fmt"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/record"
)

// Fingerprint identifies a record. Entry ids survive compaction, backups and mirrors, while an offset that is
// assigned again gets a new one. The zero value stands for no record.
type Fingerprint struct {
	Offset int64
	ID     record.EntryID
	// Hash covers the key and the value.
	Hash uint64
}

// Fingerprint returns the fingerprint of the stored record. Outside systems keep it, so it must never change.
func (r *SinkRecord) Fingerprint() Fingerprint {
	return Fingerprint{int64(r.Raw.Offset), r.EntryID, bits.RotateLeft64(xxhash.Sum64(r.Raw.Key), 1) ^ xxhash.Sum64(r.Raw.Value)}
}

// IsZero reports whether f stands for no record.
func (f Fingerprint) IsZero() bool { return f == Fingerprint{} }

// Position is a sink's offset in a partition, with the evidence of the history that it belongs to.
type Position struct {
	Offset int64
	// Last is the last record that the sink has read below Offset, or zero if that is unknown.
	Last Fingerprint
}

const evidenceFormat = "%d:%d:%d-%d:%x"

// Evidence returns the text that an outside system keeps beside the offset, or "" without a fingerprint.
func (p Position) Evidence() string {
	if p.Last.IsZero() {
		return ""
	}
	return fmt.Sprintf(evidenceFormat, p.Offset, p.Last.Offset, uint64(p.Last.ID.Time), p.Last.ID.Seq, p.Last.Hash)
}

// ParsePosition is the inverse of Position.Evidence. It ignores evidence that is malformed or belongs to another
// offset: users and earlier releases move the offset alone.
func ParsePosition(offset int64, evidence string) Position {
	var p Position
	var time uint64
	_, err := fmt.Sscanf(evidence, evidenceFormat, &p.Offset, &p.Last.Offset, &time, &p.Last.ID.Seq, &p.Last.Hash)
	if err != nil || p.Offset != offset || p.Last.Offset < 0 || p.Last.Offset >= offset {
		return Position{Offset: offset}
	}
	p.Last.ID.Time = record.LogTime(time)
	return p
}

// RollbackError says that a position belongs to a history which the partition has lost.
type RollbackError struct {
	Topic     string
	Partition int32
	// Stored is the offset that the outside system has.
	Stored int64
	// Resume follows the last record that both histories have.
	Resume Position
}

func (e *RollbackError) Error() string {
	return fmt.Sprintf("the target holds records that partition %d of %q has lost, as after a restore or a failover: "+
		"it was written up to offset %d, but agrees with the partition only below offset %d", e.Partition, e.Topic, e.Stored, e.Resume.Offset)
}

// AcceptCommand is the command that makes Task.AcceptsRollback true. Errors name it, and the console offers
// the action for a failure that does.
const AcceptCommand = "polylog connector resume --accept-rollback"
