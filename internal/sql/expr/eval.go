package expr

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNullArithmetic = errors.New("a lambda does arithmetic on NULL; use IFNULL, or FILTER the NULL elements out")

// output is the vector that an evaluator fills.
type output struct {
	t      *types.Type
	vector types.Vector
}

func (o *output) reset(f *frame) *types.Vector {
	o.vector.Reset(o.t, f.size)
	return &o.vector
}

// operands is the part that all evaluators with operands share.
type operands struct {
	output
	args    []evaluator
	vectors []*types.Vector
}

// evalAll computes every operand for the same rows.
func (o *operands) evalAll(f *frame, rows []int) []*types.Vector {
	for i, arg := range o.args {
		o.vectors[i] = arg.eval(f, rows)
	}
	return o.vectors
}

type column int

func (e column) eval(f *frame, _ []int) *types.Vector { return f.columns[e] }

type constant struct {
	output
	value  types.Value
	filled int // rows that hold the value already
}

func (e *constant) eval(f *frame, _ []int) *types.Vector {
	out := e.reset(f)
	if f.size > e.filled {
		for row := range f.size {
			out.Set(row, e.value)
		}
		e.filled = f.size
	}
	return out
}

type variable struct {
	index  int
	vector *types.Vector
}

func (e *variable) eval(*frame, []int) *types.Vector { return e.vector }

type let struct {
	variable    *variable
	value, body evaluator
}

func (e *let) eval(f *frame, rows []int) *types.Vector {
	e.variable.vector = e.value.eval(f, rows)
	return e.body.eval(f, rows)
}

// call runs a function, an operator or a cast.
type call struct {
	operands
	scalar     *function.Scalar
	refuseNull bool
}

func (e *call) eval(f *frame, rows []int) *types.Vector {
	args, out := e.evalAll(f, rows), e.reset(f)
	if e.refuseNull {
		for _, arg := range args {
			for _, row := range rows {
				if arg.Null[row] {
					f.fail(row, errNullArithmetic)
				}
			}
		}
	}
	if !e.t.HoldsBytes() {
		e.scalar.Run(&f.context, args, rows, out)
		return out
	}
	for len(rows) > 0 && !f.full() {
		n := min(len(rows), rowsPerCheck)
		e.scalar.Run(&f.context, args, rows[:n], out)
		rows = rows[n:]
	}
	for _, row := range rows {
		out.Null[row] = true
		f.fail(row, errTooMuchMemory)
	}
	return out
}

type not struct{ operands }

func (e *not) eval(f *frame, rows []int) *types.Vector {
	x, out := e.args[0].eval(f, rows), e.reset(f)
	for _, row := range rows {
		out.Null[row], out.Ints[row] = x.Null[row], x.Ints[row]^1
	}
	return out
}

type isNull struct{ operands }

func (e *isNull) eval(f *frame, rows []int) *types.Vector {
	x, out := e.args[0].eval(f, rows), e.reset(f)
	for _, row := range rows {
		out.Set(row, types.BoolValue(x.Null[row]))
	}
	return out
}

// in has the tested value and the list's computed entries as its operands.
type in struct {
	operands
	constants []types.Value // sorted by compare
	compare   func(a, b types.Value) int
}

func (e *in) eval(f *frame, rows []int) *types.Vector {
	args, out := e.evalAll(f, rows), e.reset(f)
	for _, row := range rows {
		x, found := args[0].At(row), false
		if !x.Null {
			_, found = slices.BinarySearchFunc(e.constants, x, e.compare)
			for _, entry := range args[1:] {
				found = found || e.compare(x, entry.At(row)) == 0
			}
		}
		out.Set(row, types.BoolValue(found))
	}
	return out
}

// threeValuedIn is NULL instead of false if the tested value or an entry of the list is NULL.
type threeValuedIn struct{ *in }

func (e *threeValuedIn) eval(f *frame, rows []int) *types.Vector {
	out := e.in.eval(f, rows)
	listsNull := len(e.constants) > 0 && e.constants[0].Null
	for _, row := range rows {
		if out.Ints[row] == 0 {
			out.Null[row] = listsNull || slices.ContainsFunc(e.vectors, func(v *types.Vector) bool { return v.Null[row] })
		}
	}
	return out
}
