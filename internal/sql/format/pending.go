package format

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errPending = errors.New("not implemented")

func newRowReader(Spec, []types.Field, []bool, Schemas) (rowReader, error) { return nil, errPending }
func newRowWriter(Spec, []types.Field, Schemas) (rowWriter, error)         { return nil, errPending }

// Schema returns the schema that a sink registers for columns that have passed Check. The format
// must use the registry, or be PROTOBUF_NOSR.
func (s Spec) Schema(columns []types.Field) schema.Source { return schema.Source{} }

// Infer returns the columns of a registered schema. If s.Unwrapped is set, that is one column,
// ROWKEY or ROWVAL; so for a key, call WithWrapping(1, nil) first. Names become upper case
// unless s has a SchemaID.
func (s Spec) Infer(c *schema.Compiled) ([]types.Field, error) { return nil, errPending }

// InferJSON returns columns, named in upper case, that can hold the fields of sampled values.
// Samples that are not JSON objects are ignored; without any, the result is empty.
func InferJSON(samples [][]byte) []types.Field { return nil }

// AppendJSON appends a value as the REST API shows it: as the format JSON writes it, except that
// DATE, TIME and TIMESTAMP are ISO 8601 text.
func AppendJSON(dst []byte, t *types.Type, v types.Value) []byte { return dst }

// ParseJSON reads what AppendJSON or the format JSON wrote. The result aliases text or the arena.
// To read a row, pass a STRUCT of its columns.
func ParseJSON(a *types.Arena, t *types.Type, text []byte) (types.Value, error) {
	return types.NullValue, errPending
}
