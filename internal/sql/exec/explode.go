package exec

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errExplodedRows = fmt.Errorf("a table function would make more than %d rows from one row", maxExplodedRows)

// explode runs a plan.Explode.
type explode struct {
	c     *taskContext
	calls []tableCall
	// rows are the input rows of the last call of evaluate.
	rows, buffer []int
	out          *batch
	largestOut   int
}

type tableCall struct {
	function *function.Scalar
	programs []program
	args     []*types.Vector
	// arrays holds each row's result, and rest the elements of one result that are still to come.
	arrays types.Vector
	rest   []byte
}

func newExplode(c *taskContext, step *plan.Step) (_ *explode, err error) {
	s := &explode{c: c, calls: make([]tableCall, len(step.Explode.Calls)), out: newBatch(step.Columns)}
	for i, call := range step.Explode.Calls {
		t := &s.calls[i]
		if t.function, err = function.ResolveTable(call.Function, expr.Arguments(call.Args)); err != nil {
			return nil, err
		}
		if t.programs, err = compileAll(call.Args); err != nil {
			return nil, err
		}
		t.args = make([]*types.Vector, len(call.Args))
	}
	return s, nil
}

func (s *explode) evaluate(f *function.Context, b *batch) {
	s.rows = withoutDeletes(b, &s.buffer)
	if len(s.rows) == 0 {
		return
	}
	for i := range s.calls {
		t := &s.calls[i]
		for j := range t.programs {
			t.args[j] = t.programs[j].eval(f, b, s.rows)
		}
		t.arrays.Reset(t.function.Result, len(b.kind))
		for n, row := range s.rows {
			if f.Arena.Size() >= maxComputedBytes {
				t.arrays.Set(row, types.NullValue)
				f.Fail(row, errComputedBytes)
				continue
			}
			t.function.Run(f, t.args, s.rows[n:n+1], &t.arrays)
			if v := t.arrays.At(row); len(v.Bytes) > maxExplodedRows && v.Len() > maxExplodedRows {
				t.arrays.Set(row, types.NullValue)
				f.Fail(row, errExplodedRows)
			}
		}
	}
}

func (s *explode) forward(b *batch, next consumer) error {
	c, out := s.c, s.out
	out.clear()
	for _, row := range s.rows {
		origin := b.originOf(row)
		if c.canCut && c.explodedRows >= stepExplodedRows && len(b.origin) == 0 {
			if err := s.flush(next); err != nil {
				return err
			}
			return c.cutAt(origin)
		}
		more := false
		for i := range s.calls {
			t := &s.calls[i]
			t.rest = t.arrays.At(row).Bytes
			more = more || len(t.rest) > 0
		}
		for more {
			out.add(rowPut, b.time[row], b.headers[row])
			out.origin = append(out.origin, origin)
			more = s.appendRow(b, row)
			if len(out.rows) >= c.config.BatchRows {
				if err := s.flush(next); err != nil {
					return err
				}
			}
		}
	}
	return s.flush(next)
}

// appendRow appends the input's values and each call's next element, and reports whether any call
// has more elements.
func (s *explode) appendRow(b *batch, row int) (more bool) {
	for i, column := range b.columns {
		s.out.columns[i].Append(column.At(row))
	}
	for i := range s.calls {
		t := &s.calls[i]
		var element types.Value
		element, t.rest = types.ReadValue(t.rest)
		s.out.columns[len(b.columns)+i].Append(element)
		more = more || len(t.rest) > 0
	}
	s.c.explodedRows++
	return more
}

func (s *explode) flush(next consumer) (err error) {
	if len(s.out.rows) > 0 {
		s.c.noteBuffer(&s.largestOut, s.out.size())
		err = next.consume(s.out)
	}
	s.out.clear()
	return err
}
