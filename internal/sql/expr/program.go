package expr

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errTooMuchMemory = errors.New("the expression computes too many large values at a time")

// evaluator computes one node.
type evaluator interface {
	// eval returns a vector in which the given rows are set. The vector may belong to another
	// evaluator or to the input, so the caller must not change it.
	eval(f *frame, rows []int) *types.Vector
}

// frame is what the evaluators of one set of rows share. The rows are those of a batch or, in a
// lambda, the elements of one collection.
type frame struct {
	context  function.Context // its Fail is frame.fail
	columns  []*types.Vector
	size     int // rows of each vector
	failures []failure
	// ceiling is the size of the arena above which rows fail.
	ceiling int
	// steps is the work that the outermost lambda may still do, and nil outside lambdas.
	steps *int
}

type failure struct {
	row int
	err error
	// recovered is set if only an operand became NULL (see the package comment), not the result.
	recovered bool
}

func newFrame() *frame {
	f := &frame{}
	f.context.Fail = f.fail
	return f
}

// start prepares the frame for new rows, whose values may take the given bytes of the arena.
func (f *frame) start(c *function.Context, arena *types.Arena, size, bytes int) {
	fail := f.context.Fail
	f.context = *c
	f.context.Arena, f.context.Fail = arena, fail
	f.size, f.failures, f.ceiling = size, f.failures[:0], arena.Size()+bytes
}

func (f *frame) fail(row int, err error) {
	f.failures = append(f.failures, failure{row: row, err: err})
}

func (f *frame) full() bool { return f.context.Arena.Size() > f.ceiling }

// keep completes a nested value that was begun in the arena, or fails the row.
func (f *frame) keep(row int, b []byte, err error) types.Value {
	switch {
	case err != nil:
	case len(b) > types.MaxValueBytes:
		err = function.ErrTooLarge
	case f.full():
		err = errTooMuchMemory
	default:
		return types.Value{Bytes: f.context.Arena.Keep(b)}
	}
	f.fail(row, err)
	return types.NullValue
}

// Program evaluates one expression. It keeps its vectors between calls, and is not safe for
// concurrent use.
type Program struct {
	root  evaluator
	frame *frame
	// result and reported are used only for a batch with failures.
	result   types.Vector
	reported []bool
}

// Compile prepares an expression for evaluation. It fails if the expression is from a plan that
// uses a function or an operation that this release does not have.
func Compile(n *Node) (*Program, error) {
	root, err := (&compiler{}).compile(n)
	if err != nil {
		return nil, err
	}
	return &Program{root: root, frame: newFrame()}, nil
}

// Eval computes the expression for the given rows of the columns. The rows must ascend, and
// columns that the expression does not read may be nil. Each row that fails goes to c.Fail, once.
//
// The result has the same row numbers as the columns, and its other rows are undefined. It may
// be one of the columns, must not be changed, and is valid until the next call. Its bytes are
// those of c.Arena, of the columns or of a constant.
func (p *Program) Eval(c *function.Context, columns []*types.Vector, rows []int) *types.Vector {
	f, size := p.frame, 0
	if len(rows) > 0 {
		size = rows[len(rows)-1] + 1
	}
	for _, column := range columns {
		if column != nil {
			size = max(size, column.Len())
		}
	}
	f.start(c, c.Arena, size, maxBatchBytes)
	f.columns = columns
	v := p.root.eval(f, rows)
	if len(f.failures) == 0 {
		return v
	}
	p.result.Reset(v.Type, size)
	for _, row := range rows {
		p.result.Set(row, v.At(row))
	}
	p.reported = append(p.reported[:0], make([]bool, size)...)
	for _, failed := range f.failures {
		if !failed.recovered {
			p.result.Null[failed.row] = true
		}
		if !p.reported[failed.row] && c.Fail != nil {
			p.reported[failed.row] = true
			c.Fail(failed.row, failed.err)
		}
	}
	return &p.result
}

// Filter evaluates a condition as Eval does, and appends to dst the rows for which it is true.
// dst may be rows[:0].
func (p *Program) Filter(c *function.Context, columns []*types.Vector, rows, dst []int) []int {
	v := p.Eval(c, columns, rows)
	for _, row := range rows {
		if isTrue(v, row) {
			dst = append(dst, row)
		}
	}
	return dst
}

func isTrue(v *types.Vector, row int) bool { return !v.Null[row] && v.Ints[row] != 0 }

// Evaluate computes an expression that reads no column. It returns a failure as its error, and
// does not call c.Fail. The value's bytes are those of c.Arena or of a constant.
func Evaluate(c *function.Context, n *Node) (types.Value, error) {
	p, err := Compile(n)
	if err != nil {
		return types.NullValue, err
	}
	silent := *c
	silent.Fail = nil
	if silent.Steps == nil {
		silent.Steps = new(MaxRowSteps)
	}
	v := p.Eval(&silent, nil, []int{0}).At(0)
	for _, failed := range p.frame.failures {
		if !failed.recovered {
			return types.NullValue, failed.err
		}
	}
	return v, nil
}
