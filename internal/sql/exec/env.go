package exec

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
)

// ErrNotYet is the answer of an Env that cannot read an input at the moment. The task tries again
// shortly, and does not take the input to be empty.
var ErrNotYet = errors.New("the input cannot be read yet")

// Env connects a task to its inputs and outputs. The task calls it only from Step and Commit, and
// no method blocks. Any error that is not described here ends the task.
//
// A source stage has one input, number 0: its partition. Any other stage has an inbox for each of
// Config.Senders, in that order.
type Env interface {
	// Bounds returns an input's log start offset, and the offset up to which it can be read now.
	// The error may be ErrNotYet.
	Bounds(input int) (start, end record.Offset, err error)
	// Read passes the input's record batches to visit in order, beginning with the batch that holds
	// the offset from, which is within Bounds. It leaves out control batches and aborted batches. It
	// stops after about maxBytes, but not before the first batch, or when visit returns false. The
	// bytes need to be valid only during visit. next is the offset after the last batch that was
	// passed or left out. The error may be ErrNotYet.
	Read(input int, from record.Offset, maxBytes int, visit func(batch []byte) bool) (next record.Offset, err error)

	// Check returns the reason why a sink or a dead-letter topic would refuse a record, or nil. The
	// reason contains no value of the record. Check is not called for inboxes.
	Check(to Target, r *record.Record) error
	// Emit copies a record into the next commit. It accepts records even when Full is true.
	Emit(to Target, r *record.Record) error
	// Full reports whether the task should stop producing rows: the commit is large enough, or a
	// target is behind. Step and Commit must still be called then, because the task's marks keep
	// its other receivers running.
	Full() bool

	// RequestEnds asks for the end offsets of all partitions of the query's sources. The answer must
	// be no older than the request. Only joins with a stream ask.
	RequestEnds()
	// Ends returns the answer to the last request, if it has arrived. The task keeps the slice.
	Ends() (ends []SourceOffset, ok bool)

	// Report receives an entry for the processing log. The Env limits their rate.
	Report(p Problem)
	// Send passes one row to the client of a query without a sink. The values are valid only during
	// the call.
	Send(row Row)
}

// TargetKind says where a record goes.
type TargetKind uint8

// The kinds of targets.
const (
	// ToSink is the partition Target.Index of the sink.
	ToSink TargetKind = iota
	// ToInbox is this task's inbox at the next stage's task number Target.Index.
	ToInbox
	// ToDeadLetters is the dead-letter topic, whose partition the Env chooses.
	ToDeadLetters
)

// Target is the destination of a record.
type Target struct {
	Kind  TargetKind
	Index int
}

// TaskID names a task of a query. In a source stage, Index is the number of the partition.
type TaskID struct{ Stage, Index int }

// SourceOffset is an offset in the partition that a source task reads.
type SourceOffset struct {
	Task   TaskID
	Offset record.Offset
}
