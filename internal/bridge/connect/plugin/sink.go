package plugin

import (
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record"
)

// Sink is a connector that reads topics. It has a task for each shard of its input, but see OrderingTask.
type Sink interface {
	Connector
	// RunSink runs a task until ctx ends or an error occurs.
	RunSink(ctx context.Context, task SinkTask) error
}

// Batcher is a Sink that holds records back on purpose, although the outside system would take them.
type Batcher interface {
	// Batching returns how long a record can be held, or UntilFull.
	Batching() time.Duration
}

// UntilFull is Batcher.Batching if only further records end a batch.
const UntilFull = 100 * 365 * 24 * time.Hour

// TopicChecker is a Sink that cannot write every set of topics.
type TopicChecker interface {
	// CheckTopics gets the names of all topics that the connector reads or waits for, when it is validated and
	// before each run of a task. Its error should be a Problem. It must neither block nor use the network.
	CheckTopics(names []string) error
}

// OffsetKeeper is a Sink whose offsets are in the outside system.
type OffsetKeeper interface {
	// SetOffsets is called when a user changes or resets offsets of the stopped connector, before the
	// framework changes its own. Each Partition has its new Offset, or -1 to forget it.
	SetOffsets(ctx context.Context, partitions []Partition) error
}

// OrderingTask is the SinkTask of an OffsetKeeper that merges its partitions into one order (ADR 78).
type OrderingTask interface {
	SinkTask
	// ReadAll returns nil if the task has all of the connector's partitions. Otherwise it gives them to this task
	// permanently, which ends the runs of all tasks.
	ReadAll(ctx context.Context) error
	// Warn shows a problem in the status until a user restarts or changes the connector.
	Warn(problem error)
	// Behind reports whether a partition had more records for Poll when that last returned, or later.
	Behind(input int) bool
}

// CopyingTask is the SinkTask of a class with Orders, for a sink that keeps a copy of each key's row.
type CopyingTask interface {
	SinkTask
	// SQLTopic describes a partition's topic as of the last Poll, or the start of the run. It is never nil.
	SQLTopic(input int) *SQLTopic
	// Warn is that of OrderingTask.
	Warn(problem error)
	// ClearedBelow returns a partition's log start offset as of the last Poll or later, or -1 unless its topic is only
	// compacted. Such a topic loses its first records only if its table is created again.
	ClearedBelow(input int) int64
}

// RepairableError is a cause for SinkTask.Reject that says how to get the record written. The connector's failure
// then does not advise skipping it.
type RepairableError struct{ Err error }

func (e RepairableError) Error() string { return e.Err.Error() }
func (e RepairableError) Unwrap() error { return e.Err }

// Partition is a partition that a sink reads.
type Partition struct {
	Topic string
	// TopicID differs between two topics that had the same name.
	TopicID [16]byte
	Number  int32
	// Count is the number of the topic's partitions. It stays current only with Class.Orders.
	Count int32
	// Mirrored says that the topic is or was a copy of another cluster's, with the same offsets and another TopicID.
	Mirrored bool
	// Chosen says that a user has set or reset the partition's offset at some time.
	Chosen bool
	// Offset is the committed position, where Poll begins.
	Offset int64
	// State is what Store has committed. A change of the offset by a user clears it.
	State []byte
}

// SinkRecord is a record after the converters and transforms.
type SinkRecord struct {
	Record
	// Input is the index of the record's partition in SinkTask.Partitions. Transforms do not change it.
	Input int
	// Raw is the record as it is stored, with its offset.
	Raw record.Record
	// EntryID is the id that Redis clients see. It is zero for a queue's message that is Legacy.
	EntryID record.EntryID
	// Legacy says that an earlier release may have delivered the record. What the outside system
	// gets for it must then not depend on its fingerprint.
	Legacy bool
	// Windowed says that Key got the fields WindowStart and WindowEnd before the transforms.
	Windowed bool
}

// SinkTask gives a sink its records. Reading does not move the position: only Advance does. The
// argument input is an index into Partitions.
type SinkTask interface {
	Task
	// Partitions returns the task's partitions as of the start of the run. The run ends when the set
	// changes. There is at least one.
	Partitions() []Partition
	// Poll returns at most limit committed records, in order for each partition. It waits at most for
	// the given time, and may return none earlier. The records and their memory are valid until the
	// next Poll.
	//
	// It leaves out the records that a transform drops, and those that were rejected, in this run or an
	// earlier one. It rejects records that cannot be converted, and commits that before it returns.
	Poll(ctx context.Context, limit int, wait time.Duration) ([]SinkRecord, error)
	// Polled returns the offset below which Poll has returned or left out every record. It can rise
	// although Poll returns nothing.
	Polled(input int) int64
	// LastRead returns the last record below Polled, which may have been left out. It is zero until Poll has read
	// one, and after SeekTo has gone back over it.
	LastRead(input int) Fingerprint
	// Verify checks that a position from the outside system belongs to the partition's present history, and
	// otherwise returns a *RollbackError. Of a position without a fingerprint it can check only the offset. The
	// result is where to continue: it may have gained a fingerprint, or be nearer to its last record. Verify
	// affects neither Poll nor its records.
	Verify(ctx context.Context, input int, stored Position) (Position, error)
	// SeekTo makes Poll continue at an offset, earlier or later. It does not move the position. An offset
	// beyond the partition's end makes Poll fail.
	SeekTo(input int, offset int64)
	// Pause makes Poll leave a partition alone, or read it again.
	Pause(input int, paused bool)
	// Advance sets the position: the outside system has all records below the offset.
	Advance(input int, offset int64)
	// Store replaces a partition's state with a copy of at most 4 KiB, such as an intent that Commit then
	// makes durable. Calls of Advance, Store and Reject are committed in the order in which they are made.
	Store(input int, state []byte)
	// Reserve charges the sink's own buffers to the node's memory budget, in place of the previous size, and
	// never waits. If memory is scarce it releases all and returns false; the sink must then free its buffers.
	Reserve(bytes int) bool
	// Encode waits until the node has memory for an encoder, calls encode with about that many bytes reserved,
	// and returns its error or that of ctx. Other tasks wait meanwhile, so encode must not use the network.
	Encode(ctx context.Context, bytes int, encode func() error) error
	// Reject gives up a record; it uses only r.Input and r.Raw. With errors.tolerance=all the record goes
	// to the dead-letter topic, if there is one. Otherwise Reject returns an error that fails the
	// connector. A sink that keeps its offsets outside must Commit before it moves them past the record.
	Reject(r *SinkRecord, cause error) error
}

// SQLTopic is what SQL's definitions say about a topic.
type SQLTopic struct {
	// Table says that a table has the topic.
	Table bool
	// Derived says that a query has created its stream or table. Otherwise the remaining fields are zero.
	Derived bool
	// Exact says that the table is captured, or downstream of a captured one. A copy must not round its values.
	Exact bool
	// KeyColumn names the only column of a key without a window. It is empty for a sink with transforms, which may replace the key.
	KeyColumn string
	Window    KeyWindow
	// KeyFormat and ValueFormat are SQL's names of the formats. The column's type follows KAFKA, after a space. They are
	// empty if there are no columns, or if those may form the envelope of Connect's JSON.
	KeyFormat, ValueFormat string
	// AvroCopy is the statement that copies a table in plain JSON to its topic's name with AvroSuffix, or else empty.
	AvroCopy string
	// Connector and SourceTable name the source of a captured table.
	Connector, SourceTable string
}

// AvroSuffix ends the names of the table and the topic that SQLTopic.AvroCopy creates.
const AvroSuffix = "_AVRO"

// UntypedProblem says how a sink of a class with NeedsTypes can get the rows of a topic with an AvroCopy.
func (t *SQLTopic) UntypedProblem(topic string) string {
	return fmt.Sprintf("SQL writes %q as plain JSON, from which the sink can neither create a table nor read dates, times and bytes. "+
		"Run the statement %s; then let the sink read %s instead, and set key.converter=AvroConverter value.converter=AvroConverter",
		topic, t.AvroCopy, topic+AvroSuffix)
}

// KeyWindow describes the keys of a topic that a SQL query writes.
type KeyWindow struct {
	// Cut splits a key into the key proper and the bounds of its window, in ms since 1970. It is nil without windows.
	Cut func(whole []byte) (key []byte, start, end int64, err error)
	// Column names a key that is a single value.
	Column string
}

// The fields that a windowed key gets after its own. They are the names of the bounds in SQL.
const (
	WindowStart = "WINDOWSTART"
	WindowEnd   = "WINDOWEND"
)

// WindowBound is the schema of those fields.
var WindowBound = &data.Schema{Type: data.TypeInt64, Name: data.TimestampName, Version: 1}
