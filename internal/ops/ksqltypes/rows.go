package ksqltypes

import "encoding/json"

// Element is an element of the answer of /query: first a Header, then any number of Rows, and last
// a FinalMessage or an ErrorMessage. The lines are "[" + element + ",", element + ",", and
// element + "]". An idle query sends empty lines.
type Element struct {
	Header       *Header `json:"header,omitempty"`
	Row          *Row    `json:"row,omitempty"`
	FinalMessage string  `json:"finalMessage,omitempty"`
	ErrorMessage *Error  `json:"errorMessage,omitempty"`
	// Addition: Counters accompanies the last element, or stands alone (see Request.ReportProblems). It has the counts that are not 0.
	Counters *Counters `json:"counters,omitempty"`
	// LastProblem comes with Counters, and describes the latest bad record or failed expression.
	LastProblem string `json:"lastProblem,omitempty"`
}

// The values of Element.FinalMessage.
const (
	LimitReached    = "Limit Reached"
	QueryCompleted  = "Query Completed"
	QueryTerminated = "Query Terminated"
)

// StreamHeader is the first line of the answer of /query-stream.
type StreamHeader struct {
	QueryID     string   `json:"queryId"`
	ColumnNames []string `json:"columnNames"`
	ColumnTypes []string `json:"columnTypes"`
	// Addition: Mode is "push", "pull" or "history".
	Mode string `json:"mode,omitempty"`
	// Addition.
	Warnings []string `json:"warnings,omitempty"`
}

// Header describes the rows of /query. Of StreamHeader, all but QueryID is an addition here.
type Header struct {
	StreamHeader
	// Schema is like "`ID` INTEGER KEY, `N` STRING".
	Schema string `json:"schema"`
}

// Row is a row of /query.
type Row struct {
	Columns []json.RawMessage `json:"columns"`
	// Tombstone means that a table no longer has a row with this key.
	Tombstone bool `json:"tombstone,omitempty"`
}

// Counters are the counts of a query.
type Counters struct {
	RecordsIn  int64 `json:"recordsIn"`
	RecordsOut int64 `json:"recordsOut"`
	// Dropped counts the dropped rows by reason, such as "undecodable" or "late".
	Dropped map[string]int64 `json:"dropped,omitempty"`
	// Events counts what dropped no row, such as "expression-failed" or "join-missed".
	Events map[string]int64 `json:"events,omitempty"`
}

// InsertAck answers one row of /inserts-stream. One with the status "error" is the last.
type InsertAck struct {
	// Status is "ok" once the row is committed, or "error".
	Status string `json:"status"`
	// Seq is the number of the row, from 0.
	Seq int64 `json:"seq"`
	// Type is "insert_error". It and the remaining fields are set only for an error.
	Type    string `json:"@type,omitempty"`
	Code    int    `json:"error_code,omitempty"`
	Message string `json:"message,omitempty"`
}

// Names is the answer of /names, an addition: the names that the user can write in statements.
type Names struct {
	Relations []RelationNames `json:"relations"`
	Topics    []string        `json:"topics"`
	Types     []string        `json:"types"`
	Queries   []string        `json:"queries"`
}

// RelationNames names a stream or a table and its columns.
type RelationNames struct {
	Name    string   `json:"name"`
	Table   bool     `json:"table"`
	Columns []string `json:"columns"`
}
