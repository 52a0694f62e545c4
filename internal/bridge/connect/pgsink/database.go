package pgsink

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// Database is a database, as one connector sees it. It is safe for concurrent use, and connects when it
// is used. Its errors are marked with plugin.Temporary if they may pass.
type Database interface {
	// Check returns an error if the user cannot log in, or cannot keep offsets.
	Check(ctx context.Context) error
	// Offsets returns the stored positions of partitions. A partition without one gets its Offset, and is marked
	// as stale if its State says that it was written. It waits for the transactions that are moving them.
	Offsets(ctx context.Context, owner string, partitions []plugin.Partition) (Offsets, error)
	// SetOffsets replaces stored offsets, and deletes those whose Offset is negative. It forgets the earlier topics
	// of their names, and the marks of MarkStale.
	SetOffsets(ctx context.Context, owner string, partitions []plugin.Partition) error
	// MarkStale adds a topic to Offsets.Stale.
	MarkStale(ctx context.Context, owner, topic string, cause Staleness) error
	// Describe returns a table, or nil if it does not exist.
	Describe(ctx context.Context, name Name) (*Table, error)
	// Extend creates a table with a key if it does not exist, and adds the columns that it lacks.
	Extend(ctx context.Context, name Name, columns []NewColumn, key []string) error
	// AllowNull removes NOT NULL from a column.
	AllowNull(ctx context.Context, name Name, column string) error
	// Write moves offsets and runs statements, all or nothing. It returns ErrFenced if an offset is not
	// at its move's From, ErrAltered if a table no longer has its Version, and an error that wraps
	// ErrRefused if the database refuses a row.
	Write(ctx context.Context, owner string, moves []Move, statements []*Statement) error
	Close() error
}

// The errors of Database.Write.
var (
	ErrFenced  = errors.New("another task has moved the offsets in the database")
	ErrAltered = errors.New("a table has been altered")
	ErrRefused = errors.New("the database refuses the row")
)

// Name names a table. Without a schema, the user's search path applies.
type Name struct{ Schema, Table string }

// Table is a table that exists.
type Table struct {
	Name    Name
	Columns []Column
	// Version changes with the other fields.
	Version string
	// Linked says that a foreign key leads from or to the table, and Referenced that one leads to it.
	Linked, Referenced bool
	// Cascades has the foreign keys that make a delete change other rows.
	Cascades []Cascade
	// OID identifies the table, whatever the search path.
	OID uint32
}

// Cascade is a foreign key whose rows a delete removes or changes.
type Cascade struct {
	// From and OID are those of the table that has the key.
	From Name
	OID  uint32
	// Match is the SQL that joins the rows child and parent. It is empty if the user may not read the table From.
	Match string
	// SharedIf is the SQL that says whether another sink fills the table From, and Shared was its result. A guard
	// applies only if SharedIf is true or empty.
	SharedIf string
	Shared   bool
	// HiddenOffsets is zero, or a table of offsets that the user may not read, and whose sinks may write the table From.
	HiddenOffsets Name
}

// isFilled reports whether a sink is known to fill the table From.
func (c Cascade) isFilled() bool { return c.SharedIf == "" || c.Shared }

func (c Cascade) isReadable() bool { return c.Match != "" }

// Column is a column of a table.
type Column struct {
	Name string
	Type *pgvalue.Type
	// Cast is the SQL of the type to which text is converted before it is assigned to the column.
	Cast string
	// Generated columns cannot be written.
	Generated bool
}

// NewColumn is a column to create. Its Type is a result of pgvalue.ColumnType.
type NewColumn struct {
	Name, Type string
	// NotNull applies only to a new table: the rows of an old one have no value for the column.
	NotNull bool
	// Default is nil, or the text of the value that rows get whose records lack the column.
	Default []byte
}

// Offsets is what the table of offsets has for a task's partitions.
type Offsets struct {
	// Rows has, for each partition, its own row. A mirror without one has the rows of its topic's name instead.
	Rows [][]OffsetRow
	// Replaced lists the partitions that are the first of a topic whose name the sink has read under another id.
	Replaced []int
	// Stale has the names of the topics whose copies are marked as stale.
	Stale map[string]Staleness
	// Warning is empty unless the table cannot keep fingerprints.
	Warning string
}

// OffsetRow is a stored position. TopicID is part of its key.
type OffsetRow struct {
	TopicID [16]byte
	plugin.Position
	// FirstCount is the number of partitions that the topic had when the sink first read it, or 0 if that is unknown.
	FirstCount int32
}

// Move is a change of the position in the row that Partition.TopicID names.
type Move struct {
	Partition *plugin.Partition
	From, To  plugin.Position
}

// Action is what a statement does.
type Action uint8

// The actions.
const (
	Insert Action = iota
	Update
	// Upsert inserts rows, or updates those with their keys.
	Upsert
	// Amend updates rows that must exist, because their events lack a value. A missing row is refused.
	Amend
	Delete
	// Truncate removes all rows.
	Truncate
	// lock locks rows as Delete would. Only the pool uses it.
	lock
)

// Statement is one action on rows with the same columns. Except for Insert, no two rows have the same key.
type Statement struct {
	Action Action
	Table  *Table
	// Columns and Key index the table's columns. The key is among the columns.
	Columns, Key []int
	// Unsent has, for Amend, the columns whose values the first row's event lacks.
	Unsent []int
	// Guards has, for Delete, the cascades that must find no row after the last part. Otherwise the statement is refused.
	// For a table that the user may not read, SharedIf must be false.
	Guards []Cascade
	// Joined makes the statement a part of the one before it. Foreign keys are checked after the last part.
	Joined bool
	// Rows has the text of a value, or nil for NULL, for each of the table's columns.
	Rows [][][]byte
}
