// Package feed has the records by which a source keeps a captured SQL table equal to a table of its database (ADR 93).
// They pass no transform and no converter, and hold each value as PostgreSQL's text.
//
//	Begin, a Change for each row, End, then a Change or a Truncate for each change ... Begin ...
//
// The changes after an End are exactly those that its snapshot does not show. A snapshot that is interrupted has no End,
// and is followed by another Begin. The format is in docs/format/feed.md.
package feed

import (
	"encoding/json"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Declaration asks a source for a feed. It is the member "feed" of the spec of the job that reads the feed.
type Declaration struct {
	// Connector is in the job's tenant. Table has the form SCHEMA.TABLE, without quotes.
	Connector string `json:"connector"`
	Table     string `json:"table"`
	// Home is the home shard of both jobs.
	Home record.ShardID `json:"home"`
}

// SourceKind is the kind of the job that Declaration.Connector names.
const SourceKind = "connector"

// Status says whether a feed's source completes its flushes.
type Status struct {
	// Obstacle is why it cannot, or "". Any reader of the table may see it, so it has none of the connector's errors.
	Obstacle string
	// Asked and Flushed are the numbers of the latest request, and of the latest that is complete.
	Asked, Flushed uint64
}

// Table describes the rows of a feed.
type Table struct {
	Columns []Column `json:"columns"`
	// Key has the positions of the key's columns, in the order of the key.
	Key []int `json:"key"`
	// Omissions are for the statement that declares the table. A feed's records do not have them.
	Omissions []Omission `json:"-"`
}

// Omission is a part of the database's table that a feed cannot have.
type Omission struct {
	// Column names a column that is missing. It is empty if rows are.
	Column string
	// Text names the part, the cause and the cure.
	Text string
}

// Column is a column of a Table.
type Column struct {
	Name string `json:"name"`
	// Type names the type in messages.
	Type string `json:"type"`
	// Class is that of the values, or with Array of their items.
	Class Class `json:"class"`
	Array bool  `json:"array,omitempty"`
	// Precision is the number of digits of a Numeric, or 0 if any number fits. Scale is the number of its digits after the
	// point, and of those of the seconds of a Time or a Timestamp.
	Precision int `json:"precision,omitempty"`
	Scale     int `json:"scale,omitempty"`
}

// Class says how the text of a value can be read.
type Class string

// The classes. Text stands for all other types.
const (
	Text      Class = "text"
	Boolean   Class = "boolean"
	Int       Class = "int"
	BigInt    Class = "bigint"
	Float     Class = "float"
	Numeric   Class = "numeric"
	Bytes     Class = "bytes"
	Date      Class = "date"
	Time      Class = "time"
	Timestamp Class = "timestamp"
)

// Kind is the kind of a Record. The numbers are stored.
type Kind uint8

// The kinds. A Failure says that the source cannot go on with the table.
const (
	Begin Kind = iota + 1
	End
	Change
	Truncate
	Failure
)

// Cell is one value of a row.
type Cell = pgoutput.Cell

// Record is the value of a feed's record. Only the fields of its kind are valid.
type Record struct {
	Kind Kind
	// Revision is that of the reader's job for which a Begin or a Failure was written. A Begin's revision also
	// holds for the records up to the next Begin.
	Revision uint64
	// Table belongs to Begin, and Reason to Failure.
	Table  *Table
	Reason string
	// Old and New belong to Change, and each is empty or has a cell for each column. New is empty for a delete. Old has
	// only the key, and is empty if New has the same. An unchanged cell has the value of the row with the old key.
	Old, New []Cell
}

// The first byte of a cell.
const (
	nullCell = iota
	unchangedCell
	textCell
)

// Append appends the record's encoding.
func (r *Record) Append(dst []byte) []byte {
	dst = append(dst, byte(r.Kind))
	switch r.Kind {
	case Begin:
		table, _ := json.Marshal(r.Table) // it has only strings and numbers
		return codec.AppendBytes(codec.AppendUvarint(dst, r.Revision), table)
	case Failure:
		return codec.AppendBytes(codec.AppendUvarint(dst, r.Revision), r.Reason)
	case Change:
		return appendCells(appendCells(dst, r.Old), r.New)
	default:
		return dst
	}
}

func appendCells(dst []byte, cells []Cell) []byte {
	dst = codec.AppendUvarint(dst, uint(len(cells)))
	for _, c := range cells {
		switch {
		case c.Unchanged:
			dst = append(dst, unchangedCell)
		case c.Text == nil:
			dst = append(dst, nullCell)
		default:
			dst = codec.AppendBytes(append(dst, textCell), c.Text)
		}
	}
	return dst
}

// Decode replaces the record, and reuses the memory of Old and New. The cells point into b.
func (r *Record) Decode(b []byte) error {
	in := codec.NewReader(b)
	r.Kind = Kind(in.Byte())
	switch r.Kind {
	case Begin:
		r.Revision, r.Table = in.Uvarint(math.MaxUint64), new(Table)
		if err := json.Unmarshal(in.Bytes(len(b)), r.Table); err != nil {
			in.Fail("a table: %v", err)
		}
	case Failure:
		r.Revision, r.Reason = in.Uvarint(math.MaxUint64), in.String(len(b))
	case Change:
		r.Old = readCells(r.Old[:0], &in)
		r.New = readCells(r.New[:0], &in)
	case End, Truncate:
	default:
		in.Fail("the kind %d", r.Kind)
	}
	if err := in.Close(); err != nil {
		return fmt.Errorf("reading a record of a feed: %w", err)
	}
	return nil
}

func readCells(cells []Cell, in *codec.Reader) []Cell {
	for range in.Count(math.MaxInt32, 1) {
		switch tag := in.Byte(); tag {
		case nullCell, unchangedCell:
			cells = append(cells, Cell{Unchanged: tag == unchangedCell})
		case textCell:
			cells = append(cells, Cell{Text: in.Bytes(math.MaxInt32)})
		default:
			in.Fail("a cell of the kind %d", tag)
		}
	}
	return cells
}
