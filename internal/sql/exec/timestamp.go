package exec

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errNegativeTimestamp = errors.New("the timestamp is negative")
	errNullTimestamp     = errors.New("the TIMESTAMP column is NULL")
	errFutureTimestamp   = errors.New("the timestamp is more than an hour ahead of the clock, and would close all windows until then")
)

// timestampColumn takes a row's timestamp from the column that the property TIMESTAMP names.
type timestampColumn struct {
	column int
	// parse is nil unless the column is a STRING.
	parse     *function.Scalar
	pattern   types.Value
	functions function.Context
	args      [2]types.Value
}

// newTimestampColumn returns nil if t is nil.
func newTimestampColumn(t *plan.Timestamp, columns []types.Field) (_ *timestampColumn, err error) {
	if t == nil {
		return nil, nil
	}
	c := &timestampColumn{column: t.Column, pattern: types.Value{Bytes: []byte(t.Format)}}
	if columns[t.Column].Type.Kind == types.String {
		c.functions.Arena = &types.Arena{}
		c.parse, err = function.Resolve("STRINGTOTIMESTAMP", []function.Arg{
			{Type: types.StringType}, {Type: types.StringType, Const: &c.pattern},
		})
	}
	return c, err
}

func (t *timestampColumn) read(b *batch, row int) (_ int64, err error) {
	v := b.columns[t.column].At(row)
	if !v.Null && t.parse != nil {
		t.functions.Arena.Reset()
		t.args = [2]types.Value{v, t.pattern}
		if v, err = t.parse.Call(&t.functions, t.args[:]); err != nil {
			return 0, fmt.Errorf("reading the TIMESTAMP column: %w", err)
		}
	}
	switch {
	case v.Null:
		return 0, errNullTimestamp
	case v.Int < 0:
		return 0, errNegativeTimestamp
	}
	return v.Int, nil
}
