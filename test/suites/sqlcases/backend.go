package sqlcases

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// ErrSyntax is wrapped by the error for a statement that does not follow the grammar.
var ErrSyntax = errors.New("syntax error")

// Backend is an engine with its own topics and registry, all empty at first. It runs one case.
type Backend interface {
	// CreateTopic creates a topic that keeps records whatever their timestamps.
	CreateTopic(name string, partitions int) error
	// RegisterSchema adds a schema to a subject under the given id, or under a new one if that is 0.
	RegisterSchema(subject string, id int32, src schema.Source) (int32, error)
	// Schema returns a registered schema.
	Schema(id int32) (*schema.Compiled, error)
	// Execute runs statements in one session that starts with the given properties.
	Execute(statements []string, properties map[string]string) error
	// Describe returns all streams and tables.
	Describe() ([]Source, error)
	// Produce appends a record to the partition that its key selects, or to the first.
	Produce(topic string, r Record) error
	// Flush returns when the queries have processed all records. It fails if a query has failed.
	Flush() error
	// Read returns the records of a topic that no earlier call has returned.
	Read(topic string) ([]Record, error)
	Close()
}

// Record is a record of a topic. A null key or value is nil.
type Record struct {
	Key, Value []byte
	Timestamp  int64
	Headers    []Header
}

// RecordOf converts a record of a log, and shares its bytes.
func RecordOf(r record.Record) Record {
	out := Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
	for key, value := range r.Headers.All() {
		out.Headers = append(out.Headers, Header{Key: string(key), Value: value})
	}
	return out
}

// Stored returns the record in the form that a log takes.
func (r *Record) Stored() record.Record {
	out := record.Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
	for _, h := range r.Headers {
		out.Headers.Add(h.Key, h.Value)
	}
	return out
}

// Header is a header of a record.
type Header struct {
	Key   string
	Value []byte
}

// Source is a stream or a table.
type Source struct {
	Name, Topic string
	Table       bool
	Key, Value  Side
	// Headers lists the columns that are filled from headers.
	Headers []types.Field
}

// SourceOf describes a relation.
func SourceOf(r *plan.Relation) Source {
	layout := r.Layout()
	s := Source{
		Name: r.Name, Topic: r.Topic, Table: r.Table,
		Key: Side{Spec: r.KeyFormat, Columns: layout.KeyColumns}, Value: Side{Spec: r.ValueFormat, Columns: layout.ValueColumns},
	}
	for _, c := range r.Columns {
		if c.Part == plan.PartHeaders || c.Part == plan.PartHeader {
			s.Headers = append(s.Headers, types.Field{Name: c.Name, Type: c.Type})
		}
	}
	return s
}

// Side is the key or the value of a Source.
type Side struct {
	format.Spec
	Columns []types.Field
}

// typ returns the type of the whole key or value.
func (s Side) typ() *types.Type {
	if len(s.Columns) == 1 && (s.Unwrapped || s.Name == format.Kafka) {
		return s.Columns[0].Type
	}
	return types.StructOf(s.Columns...)
}
