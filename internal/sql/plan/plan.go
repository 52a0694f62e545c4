package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

const (
	// Version is the highest version of the plans that this program writes and runs.
	Version = postgresVersion
	// postgresVersion is that of the plans that have Plan.Semantics.
	postgresVersion = 4
	// formsVersion is that of the other plans that use a form which release 1.0.0 would misread (version.go).
	formsVersion = 3
	// standardVersion is the first version with standard semantics.
	standardVersion = 2
	// firstVersion is the version of all relations, and of the plans for which Plan.Legacy is true.
	firstVersion = 1
)

// Mode says how long a query runs and who receives its rows.
type Mode string

// The modes.
const (
	// Persistent writes to a sink until it is terminated.
	Persistent Mode = "persistent"
	// Push sends each change to a client until the client leaves or a Limit is reached.
	Push Mode = "push"
	// Pull reads the current rows of one table, each once as a put, and ends. It has one source.
	Pull Mode = "pull"
	// History reads its sources from their start to the end offsets that they had when it began.
	// No row is late, no window closes and no state expires before the end of the input. Then
	// every window closes, and Collect and Sort emit their rows.
	History Mode = "history"
)

// Plan is a query, ready to run. It is never changed after it is created, so it may be shared.
// All durations in it are milliseconds.
type Plan struct {
	Version int `json:"version"`
	// Semantics is PostgresSemantics, or "" if Version decides between standard and legacy.
	Semantics string `json:"semantics,omitempty"`
	Mode      Mode   `json:"mode"`
	// Stages lists each stage after its inputs. Every stage but the last has an Exchange and is the
	// input of exactly one stage. The last stage's rows go to Sink or Client; exactly one is set.
	Stages   []*Stage `json:"stages"`
	Sink     *Sink    `json:"sink,omitempty"`
	Client   *Client  `json:"client,omitempty"`
	Settings Settings `json:"settings"`
	// ChecksPadding means that matchPaddedWithNothing has changed a join. A query that continues this one must agree.
	ChecksPadding bool `json:"checksPadding,omitempty"`
}

// Settings are the properties that a running query honours.
type Settings struct {
	// EveryChange forbids merging a table's changes to one key within a commit.
	EveryChange bool `json:"everyChange,omitempty"`
	// Idle is how long a sender that has read all its input must send nothing before it stops
	// holding the watermark back.
	Idle int64 `json:"idle"`
	// TableFirst makes a stream-table join read all that the table held at the query's start
	// before the stream's first row.
	TableFirst bool `json:"tableFirst,omitempty"`
	// CollectListLimit and CollectSetLimit bound the results of COLLECT_LIST and COLLECT_SET, in elements.
	CollectListLimit int `json:"collectListLimit"`
	CollectSetLimit  int `json:"collectSetLimit"`
	// DeadLetterTopic, if set, receives every bad record.
	DeadLetterTopic string `json:"deadLetterTopic,omitempty"`
	// FailOnError stops the query at the first bad record.
	FailOnError bool `json:"failOnError,omitempty"`
	// FailOnTimestamp stops it only at a record that is bad for its timestamp.
	FailOnTimestamp bool `json:"failOnTimestamp,omitempty"`
}

// Stage is a run of steps that a task executes without waiting for another task.
//
// Its rows come from Source, or else from the exchanges of the stages Inputs. With a Join there
// are two inputs, left and right. Without one, all inputs have the same column types and their
// rows interleave in any order (UNION ALL).
type Stage struct {
	Source *Source `json:"source,omitempty"`
	Inputs []int   `json:"inputs,omitempty"`
	Join   *Join   `json:"join,omitempty"`
	// Capture, instead of Source and Inputs, is set in the only stage of a captured table's query. It has no steps.
	Capture *Capture `json:"capture,omitempty"`
	// InTimeOrder makes the stage take its inputs' rows in the order of their timestamps, as far as each sender
	// keeps to that order. A join with a stream, and the stages of its table, do so without it.
	InTimeOrder bool `json:"inTimeOrder,omitempty"`
	// Columns are those of the rows that enter the first step: the source's, the join's or the
	// inputs'. Names of columns inside a plan are only for EXPLAIN.
	Columns  []types.Field `json:"columns"`
	Steps    []*Step       `json:"steps,omitempty"`
	Exchange *Exchange     `json:"exchange,omitempty"`
	// Reconciles makes the last stage withhold its results until it has caught up, and then write only those that differ
	// from the rows in the sink, and tombstones for the other rows. All exchanges into the stage have SinkKey.
	// With Capture, the stage takes the rows in the sink for its own before it reads its feed.
	Reconciles bool `json:"reconciles,omitempty"`
}

// Output returns the columns of the rows that leave the stage.
func (s *Stage) Output() []types.Field {
	if len(s.Steps) == 0 {
		return s.Columns
	}
	return s.Steps[len(s.Steps)-1].Columns
}

// Window returns the window of the stage's aggregate, or nil.
func (s *Stage) Window() *Window {
	if len(s.Steps) == 0 || s.Steps[0].Aggregate == nil {
		return nil
	}
	return s.Steps[0].Aggregate.Window
}

// HasWindows reports whether the query has WINDOW or WITHIN.
func (p *Plan) HasWindows() bool {
	return slices.ContainsFunc(p.Stages, func(s *Stage) bool {
		return s.Window() != nil || s.Join != nil && s.Join.Kind == StreamStream && s.Join.Before != unbounded
	})
}

// Exchange sends each row, with all its columns, to the task that owns its key.
type Exchange struct {
	// Keys is the number of leading columns that are the key. With 0, one task receives all rows,
	// unless Spread is set.
	Keys int `json:"keys"`
	// Spread means that the receiver has no state, so any task may receive a row, as long as each
	// sender keeps to one receiver.
	Spread bool `json:"spread,omitempty"`
	// Regroup means that the rows are a table's changes, and the key is not the table's key: the
	// two rows of a pair may have different owners. Each goes to its own. So the receiver also sees
	// previous rows alone. A previous row and the row after it from the same sender with the same
	// key may be treated as a pair. The key of a delete may be NULL, and has an owner like any other.
	Regroup bool `json:"regroup,omitempty"`
	// SinkKey means that the key columns have the values of the sink's key columns, in their order.
	// The owner may then be chosen as the sink's partition is.
	SinkKey bool `json:"sinkKey,omitempty"`
}

// Source reads a topic and decodes its records, with one task per partition.
//
// A record whose value is null becomes a delete. A table drops records whose key is null or bad,
// and makes a delete of a record whose value or timestamp is bad. A stream drops all bad records.
// Except in a pull query, a table's source sends its rows to a [Latest] step, and reads all columns, so
// that all queries find the same records bad. The table of a join with [Join.Current] reads only those that are used.
type Source struct {
	// Relation is the stream's or table's name; for an undeclared topic, the topic's.
	Relation string `json:"relation"`
	Topic    string `json:"topic"`
	Table    bool   `json:"table,omitempty"`
	Layout
	// Placement is that of the Relation.
	Placement *Placement `json:"placement,omitempty"`
	// Undeclared is never set in a stored plan.
	Undeclared *Undeclared `json:"undeclared,omitempty"`
	// Read says where each of the stage's Columns comes from.
	Read []Read `json:"read"`
	// Timestamp, if set, takes the row's timestamp (and ROWTIME) from a column of the stage. A
	// delete keeps its record's timestamp unless that column is a key column.
	Timestamp *Timestamp `json:"timestamp,omitempty"`
	// Earliest starts at the log start offset instead of the end.
	Earliest bool `json:"earliest,omitempty"`
	// Range narrows what a query over history reads, and Lookup what a pull query reads. Both are
	// only hints: the steps still contain the whole condition.
	Range  *Range  `json:"range,omitempty"`
	Lookup *Lookup `json:"lookup,omitempty"`
}

// Layout describes the key and the value of a topic's records. KeyFormat says whether a window
// follows the key.
type Layout struct {
	KeyFormat    format.Spec   `json:"keyFormat"`
	KeyColumns   []types.Field `json:"keyColumns,omitempty"`
	ValueFormat  format.Spec   `json:"valueFormat"`
	ValueColumns []types.Field `json:"valueColumns,omitempty"`
}

// Part is a part of a record.
type Part string

// The parts of a record.
const (
	PartKey         Part = "key"         // KeyColumns[Index]
	PartValue       Part = "value"       // ValueColumns[Index]
	PartRaw         Part = "raw"         // the whole value in an undeclared topic, a STRING or BYTES
	PartHeaders     Part = "headers"     // all headers, as ARRAY<STRUCT<KEY STRING, VALUE BYTES>>
	PartHeader      Part = "header"      // the value of the last header named Header, as BYTES
	PartTime        Part = "time"        // ROWTIME, a BIGINT
	PartRecordTime  Part = "recordTime"  // the record's own timestamp, a BIGINT
	PartPartition   Part = "partition"   // ROWPARTITION, an INT
	PartOffset      Part = "offset"      // ROWOFFSET, a BIGINT
	PartWindowStart Part = "windowStart" // WINDOWSTART, a BIGINT
	PartWindowEnd   Part = "windowEnd"   // WINDOWEND, a BIGINT: start + size, or a session's end
)

// Read is the origin of one column of a source. No origin is listed twice.
type Read struct {
	Part   Part   `json:"part"`
	Index  int    `json:"index,omitempty"`
	Header string `json:"header,omitempty"`
}

// Timestamp takes a row's timestamp from a column: a BIGINT, a TIMESTAMP, or a STRING that is
// parsed with the pattern Format. A NULL, negative or unreadable timestamp makes a bad record.
type Timestamp struct {
	Column int    `json:"column"`
	Format string `json:"format,omitempty"`
}

// Bounds is a range of numbers that includes both ends. It is empty if Min > Max.
type Bounds struct {
	Min int64 `json:"min"`
	Max int64 `json:"max"`
}

// Range lists what records must satisfy to matter to a query over history.
type Range struct {
	Partition Bounds `json:"partition"`
	Offset    Bounds `json:"offset"`
	// MinTime is the lowest record timestamp that matters.
	MinTime int64 `json:"minTime"`
}

// Lookup lists what rows must satisfy to matter to a pull query.
type Lookup struct {
	// Keys are distinct keys, each the key columns' values encoded with types.AppendValue, without
	// a window. Nil means a scan of the table.
	Keys [][]byte `json:"keys,omitempty"`
	// WindowStart and WindowEnd bound the windows of a windowed table.
	WindowStart Bounds `json:"windowStart"`
	WindowEnd   Bounds `json:"windowEnd"`
}

// Sink writes each row as a record, with the row's timestamp and headers. A delete has a null
// value; previous rows are skipped. A record without key columns has a null key. A table's row that
// cannot be written is a bad record, and is written as a delete.
//
// The rows' columns are KeyColumns, then the window's start and end if the key has a window, then
// ValueColumns.
type Sink struct {
	Relation string `json:"relation"`
	Topic    string `json:"topic"`
	Table    bool   `json:"table,omitempty"`
	Layout
	// Repartitioned is set by PARTITION BY. Without it, a row of a stream whose key columns are all
	// NULL is written without a key, as it was read.
	Repartitioned bool `json:"repartitioned,omitempty"`
	// Timestamp, if set, takes the record's timestamp from a column of the rows. A delete keeps
	// its own.
	Timestamp *Timestamp `json:"timestamp,omitempty"`
	// Retention, unless it is 0, is how far the watermark and the clock must have passed a window's end
	// before the query deletes the window. It is never less than the time for which a window stays open.
	// It applies only if the topic's policy is compact,delete with retention.ms=-1.
	Retention int64 `json:"retention,omitempty"`
}

// Client describes the rows that a client receives. Previous rows are skipped, and so are a
// stream's deletes.
type Client struct {
	// Columns are the rows' columns, in the order of the SELECT.
	Columns []types.Field `json:"columns"`
	// Keys are the positions of the columns that are part of the result's key.
	Keys []int `json:"keys,omitempty"`
	// Bounds are the positions of the columns that are the start or the end of the key's window.
	Bounds []int `json:"bounds,omitempty"`
	// Snapshot means that the rows are those of a table at one moment, so each key occurs once.
	Snapshot bool `json:"snapshot,omitempty"`
	// MergeBytes, unless it is 0, is how many bytes of a table's changes may be held back to merge those of
	// one key. The last stage's rows then have the whole key after Columns.
	MergeBytes int `json:"mergeBytes,omitempty"`
	// Table means that the rows are a table's changes, so a delete is a tombstone.
	Table bool `json:"table,omitempty"`
	// OnlyNew makes a push query first read all that its table holds at the start, without sending rows.
	// Those records decide whether a later one is its key's row.
	OnlyNew bool `json:"onlyNew,omitempty"`
}
