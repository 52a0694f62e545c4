package exec

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// ErrNotYet is the answer of an Input that cannot be read at the moment. The task tries again
// shortly, and does not take the input to be empty.
var ErrNotYet = errors.New("the input cannot be read yet")

// ErrReopen is the error of a task that is not at fault but cannot go on. Its owner discards it as
// after any error, and shortly creates it again from the last commit.
var ErrReopen = errors.New("the task must continue from its last commit")

// Refusal is the error of a topic that refuses one record, and may accept others.
type Refusal struct{ Err error }

// Error returns the reason.
func (r Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the cause.
func (r Refusal) Unwrap() error { return r.Err }

// DamagedTime is the timestamp of a record that an Input shows in place of a batch's malformed
// records. A source treats it as one bad record.
const DamagedTime = math.MinInt64

// Input is a source partition or an inbox. The task's owner commits the offset Next together with the
// task's position, and gives a new task inputs that continue from there.
type Input interface {
	// Peek returns the next records that are not consumed, at most limit and perhaps fewer than there
	// are. It returns none, and no error, only if the input is consumed to its end. The records are valid
	// until the next Peek of this input or the end of the step. The error may be ErrNotYet.
	Peek(limit int) ([]record.Record, error)
	// Advance consumes the first n records that Peek has returned and that are not consumed yet. They
	// stay valid. n may be 0.
	Advance(n int)
	// Next returns the offset below which all records are consumed.
	Next() record.Offset
	// HighWatermark returns the end of the partition, which is above what Peek can reach while a
	// transaction is open. A source that does not know it returns any higher offset.
	HighWatermark() record.Offset
	// Lost returns how many offsets Peek has skipped so far, because retention had removed them.
	Lost() int64
	// TakeCompaction describes the gaps among the records that Peek has read ahead.
	TakeCompaction() Compaction
}

// Env connects a task to its inputs and outputs. The task calls it only from New, Step and Commit, and
// no method blocks. Any error that is not described here ends the task.
type Env interface {
	// Input returns an input. A source stage has one, number 0: its partition. Any other stage has an
	// inbox for each of Config.Senders, in that order.
	Input(number int) Input

	// Check returns a Refusal if a sink or a dead-letter topic would refuse a record, or nil. Its
	// reason contains no value of the record. Check is not called for inboxes. If it returns ErrNotYet,
	// the step fails with ErrReopen.
	Check(to Target, r *record.Record) error
	// Emit copies a record into the next commit. It accepts records even when Full is true.
	Emit(to Target, r *record.Record) error
	// Full reports whether the task should stop producing rows: the commit is large enough, or a
	// target is behind. Step and Commit must still be called then, because the task's marks keep
	// its other receivers running.
	Full() bool
	// HasRoom reports whether the task may go on changing its state although Full is true. It must be true
	// now and then while a target stays behind, and the inputs that ReadsAhead names must be readable then.
	HasRoom() bool

	// RequestEnds asks for the end offsets of all partitions of the query's sources. The answer must
	// be no older than the request. A source's writers first process and deliver the input that they
	// have, so the answer can take any time.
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
