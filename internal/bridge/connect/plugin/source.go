package plugin

import (
	"context"
	"time"
)

// Source is a connector that writes to topics. It has one task.
type Source interface {
	Connector
	// RunSource runs the task until ctx ends or an error occurs.
	RunSource(ctx context.Context, task SourceTask) error
	// Offsets returns a position, which is not empty, in the form of Connect's REST API.
	Offsets(position []byte) ([]Offset, error)
	// Position returns the position after a user has changed the given offsets. current may be empty.
	// An empty result makes the source start anew.
	Position(current []byte, changed []Offset) ([]byte, error)
}

// Resetter is a Source whose position has a part that outlasts a reset of its offsets.
type Resetter interface {
	// Reset returns the position after a user has deleted all offsets. current is not empty.
	Reset(current []byte) []byte
}

// Offset is a source's offset in Connect's REST API. Numbers from a request are json.Number. A nil
// Offset in a request resets the partition.
type Offset struct {
	Partition map[string]any `json:"partition"`
	Offset    map[string]any `json:"offset"`
}

// SourceTask takes a source's records. Records and position are committed together, so each record
// is written once.
type SourceTask interface {
	Task
	FeedTask
	// Committed returns the latest durable position, which is empty for a new source. At the start of
	// a run no commit is pending, so the run continues from there. The result must not be changed.
	Committed() []byte
	// Emit transforms and converts a record, and keeps nothing of r or its memory. It ignores
	// back-pressure, and blocks only to create a topic or to register a schema. If it takes the record,
	// it sets r.IsMessage as the transforms have.
	Emit(ctx context.Context, r *Record) error
	// PartitionedBySchema reports whether the latest emitted record could have gone to another partition if only its
	// key's schema had been different.
	PartitionedBySchema() bool
	// Advance says that position, which it copies, follows all records emitted so far. The records since
	// the last Advance are committed together or not at all, and wait in memory until this call. It is
	// cheap enough for each record. It may also be called without records.
	Advance(position []byte)
	// Gathered returns about the bytes of the records since the last Advance, after conversion. A source
	// bounds its memory by advancing before that grows large.
	Gathered() int
	// Ready reports whether there is room for more records. If there is none, it waits at most for the
	// given time. A source asks before it reads more, and keeps its connection alive while the
	// answer is false. It is cheap enough for each record.
	Ready(ctx context.Context, wait time.Duration) (bool, error)
}

// Receiver is a Source whose records arrive at any node, and are written there instead of by its task.
type Receiver interface {
	// Target names the topic or queue. The status has a problem while the owner cannot write to it.
	Target() string
}
