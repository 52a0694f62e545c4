package plan

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Relation is the definition of a stream or a table. It is never changed after it is created.
type Relation struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	Table   bool   `json:"table,omitempty"`
	// ReadOnly is set by CREATE SOURCE.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Derived is set by CREATE ... AS SELECT, and with Captured.
	Derived bool   `json:"derived,omitempty"`
	Topic   string `json:"topic"`
	// Written is the id of the topic if a query has ever written to it, or else 0. The planner does not use it.
	Written record.TopicID `json:"written,omitempty"`
	// Placement is stored only in a table that a query has created. A Catalog sets it in every table over that topic.
	Placement *Placement `json:"placement,omitempty"`
	// Captured is set by CREATE TABLE ... FROM CONNECTOR.
	Captured *Capture `json:"captured,omitempty"`
	// Semantics is PostgresSemantics, which a query inherits if all its sources have it, or "".
	Semantics string `json:"semantics,omitempty"`
	// Database is set in a captured table, unless an earlier release created it, and in the results of queries over such tables.
	Database Database `json:"database,omitzero"`
	// Columns has the key columns first.
	Columns     []Column    `json:"columns"`
	KeyFormat   format.Spec `json:"keyFormat"`
	ValueFormat format.Spec `json:"valueFormat"`
	// Timestamp, if set, takes the rows' timestamps from one of Columns.
	Timestamp *Timestamp `json:"timestamp,omitempty"`
	// Statement is the text that created the relation, followed by those that altered it.
	Statement string `json:"statement"`

	// undeclared is set if the relation stands for a topic in one query of a client.
	undeclared *Undeclared
}

// Column is a column of a relation.
type Column struct {
	Name string      `json:"name"`
	Type *types.Type `json:"type"`
	// Part is PartKey, PartValue, PartHeaders, or PartHeader with the header's name in Header.
	Part   Part   `json:"part"`
	Header string `json:"header,omitempty"`
}

// Layout returns what is needed to read and write the relation's records.
func (r *Relation) Layout() Layout {
	return Layout{
		KeyFormat: r.KeyFormat, KeyColumns: r.fields(PartKey),
		ValueFormat: r.ValueFormat, ValueColumns: r.fields(PartValue),
	}
}

// Kind returns "stream" or "table".
func (r *Relation) Kind() string { return kindName(r.Table) }

func kindName(table bool) string {
	if table {
		return "table"
	}
	return "stream"
}

func (r *Relation) fields(part Part) (fields []types.Field) {
	for _, c := range r.Columns {
		if c.Part == part {
			fields = append(fields, types.Field{Name: c.Name, Type: c.Type})
		}
	}
	return fields
}

func (r *Relation) column(name string) int {
	return slices.IndexFunc(r.Columns, func(c Column) bool { return c.Name == name })
}

func (r *Relation) columnNames() (names []string) {
	for _, c := range r.Columns {
		names = append(names, c.Name)
	}
	return names
}

// reads returns the origin of each column.
func (r *Relation) reads() []Read {
	all, next := make([]Read, len(r.Columns)), map[Part]int{}
	for i, c := range r.Columns {
		all[i] = Read{Part: c.Part, Header: c.Header}
		if c.Part == PartKey || c.Part == PartValue {
			all[i].Index = next[c.Part]
			next[c.Part]++
		}
	}
	return all
}

func columnsOf(fields []types.Field, part Part) (columns []Column) {
	for _, f := range fields {
		columns = append(columns, Column{Name: f.Name, Type: f.Type, Part: part})
	}
	return columns
}

// DecodeRelation reads a relation that was stored as JSON. It refuses one of a later version.
func DecodeRelation(data []byte) (*Relation, error) {
	return decode[Relation]("stream or table", firstVersion, data)
}

// Decode reads a plan that was stored as JSON. It refuses one of a later version.
func Decode(data []byte) (*Plan, error) { return decode[Plan]("plan", Version, data) }

func decode[T any](what string, highest int, data []byte) (*T, error) {
	var head struct {
		Version int `json:"version"`
	}
	stored := new(T)
	err := json.Unmarshal(data, &head)
	if err == nil && (head.Version < 1 || head.Version > highest) {
		return nil, fmt.Errorf("the stored %s has version %d, and this program reads up to version %d: upgrade it", what, head.Version, highest)
	}
	if err == nil {
		err = json.Unmarshal(data, stored)
	}
	if err != nil {
		return nil, fmt.Errorf("reading a stored %s: %w", what, err)
	}
	return stored, nil
}
