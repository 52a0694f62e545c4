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
	layout, r := in.Relation.Layout(), record.Record{Timestamp: timestamp}
	if r.Key, err = s.encode(layout.KeyFormat, layout.KeyColumns, ids.keySchemaID, key); err != nil {
		return fmt.Errorf("writing the key: %w", err)
	}
	if r.Value, err = s.encode(layout.ValueFormat, layout.ValueColumns, ids.valueSchemaID, value); err != nil {
		return fmt.Errorf("writing the value: %w", err)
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

// encode returns a record's key or value, which is nil if it is null.
func (s *Sandbox) encode(spec format.Spec, columns []types.Field, schemaID int32, values []types.Value) ([]byte, error) {
	if len(columns) == 0 {
		return nil, nil
	}
	encoder, err := format.NewEncoder(spec, columns, schemaID, s)
	if err != nil {
		return nil, err
	}
	data, null, err := encoder.AppendValues([]byte{}, values)
	if null {
		data = nil
	}
	return data, err
}
