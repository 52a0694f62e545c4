package local

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// insert writes the record of INSERT INTO ... VALUES. ids has the ids of the relation's schemas.
func (s *Sandbox) insert(in *plan.Insert, ids *sink) error {
	key, value, timestamp, err := in.Evaluate(&function.Context{Arena: &types.Arena{}, Now: s.Now, Random: s.random})
	if err != nil {
		return err
	}
	encoder, err := NewRecordEncoder(new(in.Relation.Layout()), ids.keySchemaID, ids.valueSchemaID, s)
	if err != nil {
		return err
	}
	r, err := encoder.Encode(key, value, timestamp)
	if err != nil {
		return err
	}
	topic, err := s.topics.find(in.Relation.Topic)
	if err != nil {
		return err
	}
	if err := topic.check(&r); err != nil {
		return fmt.Errorf("writing to %q: %w", topic.Name, err)
	}
	return s.Produce(topic.Name, AnyPartition, r)
}

// RecordEncoder turns the rows of INSERT into records. It is not safe for concurrent use.
type RecordEncoder struct {
	// An encoder is nil if its side has no columns.
	key, value *format.Encoder
}

// NewRecordEncoder returns an encoder for a relation's layout. The other arguments are as in format.NewEncoder.
func NewRecordEncoder(l *plan.Layout, keySchemaID, valueSchemaID int32, schemas format.Schemas) (_ *RecordEncoder, err error) {
	e := &RecordEncoder{}
	if len(l.KeyColumns) > 0 {
		if e.key, err = format.NewEncoder(l.KeyFormat, l.KeyColumns, keySchemaID, schemas); err != nil {
			return nil, fmt.Errorf("writing the key: %w", err)
		}
	}
	if len(l.ValueColumns) > 0 {
		if e.value, err = format.NewEncoder(l.ValueFormat, l.ValueColumns, valueSchemaID, schemas); err != nil {
			return nil, fmt.Errorf("writing the value: %w", err)
		}
	}
	return e, nil
}

// Encode returns a record that owns its bytes.
func (e *RecordEncoder) Encode(key, value []types.Value, timestamp int64) (r record.Record, err error) {
	r.Timestamp = timestamp
	if r.Key, err = encode(e.key, key); err != nil {
		return r, fmt.Errorf("writing the key: %w", err)
	}
	if r.Value, err = encode(e.value, value); err != nil {
		return r, fmt.Errorf("writing the value: %w", err)
	}
	return r, nil
}

// encode returns a record's key or value, which is nil if it is null.
func encode(e *format.Encoder, values []types.Value) ([]byte, error) {
	if e == nil {
		return nil, nil
	}
	data, null, err := e.AppendValues([]byte{}, values)
	if null {
		data = nil
	}
	return data, err
}
