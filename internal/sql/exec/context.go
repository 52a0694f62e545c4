package exec

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// consumer is a step without state, or the end of a stage.
type consumer interface {
	// consume handles all selected rows of b. There is at least one.
	consume(b *batch) error
}

// taskContext is what the parts of one task share, and all that an operator sees of the task.
type taskContext struct {
	plan   *plan.Plan
	stage  *plan.Stage
	env    Env
	config *Config
	// state is nil in a stage that has none: see HasState.
	state *store.State
	// now is the clock's time of the current step, in ms since 1970.
	now int64
	// functions is the context for an operator's calls of functions. The task sets Now, and resets
	// Arena after each call of the operator. Sequence is the operator's own.
	functions function.Context
	counters  Counters
	incidents Incidents
	bursts    bursts
	order     orderWatch

	// out collects the operator's results for next, and arena holds their bytes.
	out   *batch
	arena types.Arena
	next  *stepChain
	// headerBytes is the size of the headers in out.
	headerBytes int
	// outRows is the number of rows at which out is passed on.
	outRows int
	// isFull is the last answer of env.Full.
	isFull   bool
	lambdas  lambdaBudget
	stepSize stepSize
	// err is the first error of next.
	err error

	// The rest is of no concern to operators.

	// mark is how far the task has come, and flushing makes it send every change of that at once.
	mark     mark
	flushing bool
	// lastRowAt is the clock's time when a row was last sent or written.
	lastRowAt int64
	// changed means that there is something to commit.
	changed bool
	// sorter is the stage's sort, or nil. heldBytes is the memory of rows outside the state.
	sorter    *sorter
	heldBytes int
	// bufferBytes is the estimate of the buffers (see buffers.go), and largestBatch the batches' part of it.
	bufferBytes, largestBatch int
	// stopped is the bad record at which ON_ERROR='fail' has stopped the task.
	stopped *Problem
	pass
}

// pass describes the way of one batch through the steps without state: see taskContext.run.
type pass struct {
	// records are those that the batch was decoded from, in a source stage.
	records []record.Record
	// canCut means that making the batch had no effect, so that its later rows can be made again.
	// cut is the first such row.
	canCut bool
	cut    int
	// origin is the batch's row whose results are being written. originBytes is their size so far,
	// and rejected says whether one of them was bad.
	origin, originBytes int
	rejected            bool
	// outputBytes and explodedRows measure what the batch has produced.
	outputBytes, explodedRows int
	problems                  []rowProblem
}

// inputColumns returns the columns of the rows that arrive from one side.
func (c *taskContext) inputColumns(side int) []types.Field {
	return c.plan.Stages[c.stage.Inputs[side]].Output()
}

// emit passes on one result of the operator, with a value for each column. It copies the values
// and the headers. A rowPrevious must be followed at once by its put or delete.
func (c *taskContext) emit(kind rowKind, time int64, headers record.Headers, values []types.Value) {
	b := c.out
	var own record.Headers
	if n := len(b.headers); n < cap(b.headers) {
		own = b.headers[:n+1][n] // reuse the memory of an earlier row's headers
		own.Reset()
	}
	if headers.Len() > 0 {
		for name, value := range headers.All() {
			own.Add(string(name), value)
			c.headerBytes += len(name) + len(value)
		}
	}
	b.add(kind, time, own)
	for i := range values {
		b.columns[i].AppendCopy(&values[i], &c.arena)
	}
	if kind != rowPrevious && (len(b.kind) >= c.outRows || c.arena.Size()+c.headerBytes >= batchBytes) {
		c.flush()
	}
}

// flush passes the collected results through the rest of the stage.
func (c *taskContext) flush() {
	if len(c.out.kind) > 0 && c.err == nil {
		c.changed = true
		_, c.err = c.run(c.next, c.out)
	}
	c.out.clear()
	c.arena.Reset()
	c.headerBytes = 0
	c.isFull = c.err != nil || c.env.Full()
}

// endCall follows each call of the operator.
func (c *taskContext) endCall() error {
	c.functions.Arena.Reset()
	if len(c.out.kind) > 0 {
		c.flush()
	}
	return c.err
}

// full reports whether the operator should return soon, because the commit has no more room or
// the step has done enough. It is cheap enough to ask after every row. It changes only when results
// are emitted or the state grows, so other work needs a bound of its own.
func (c *taskContext) full() bool {
	return c.isFull || c.lambdas.spent >= stepLambdaSteps || c.stepSize.bytes >= c.stepSize.enough
}

// yield calls Config.Yield.
func (c *taskContext) yield() error {
	if c.config.Yield == nil {
		return nil
	}
	return c.config.Yield()
}

// count counts one event, such as a row that the operator has dropped.
func (c *taskContext) count(what Counter) { c.counters[what]++ }

// failed counts and reports that an aggregate has failed, or that an integer has wrapped around.
// err contains no value of the row.
func (c *taskContext) failed(err error) {
	c.count(ExpressionFailed)
	c.count(Miscomputed)
	c.env.Report(Problem{Reason: ExpressionFailed, Err: err})
}
