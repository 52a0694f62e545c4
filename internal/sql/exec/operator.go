package exec

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// The ends of a watermark's range. Timestamps are never negative.
const (
	// noTime is the watermark, or a stream time, before the first row.
	noTime = -1
	// endOfTime is the watermark of a query over history that has read all its input. Until then
	// that query's watermark is noTime.
	endOfTime = math.MaxInt64
)

// operator is a join or a step with state: the first thing that a stage does with the rows of its
// inboxes. It reads and writes taskContext.state, and passes its results to taskContext.emit.
//
// The task calls it in this order:
//
//	resume until it reports no more work
//	then process and advance, or advance alone, and again from the top
//
// A commit may follow any call. It stores the state, what was emitted, and appendPosition together,
// and a new owner continues from these alone, with advance and resume. So between calls, nothing
// that matters may be only in the operator's memory.
//
// An error ends the task. A fault of one row is not an error: see taskContext.count and failed.
type operator interface {
	// process handles the leading rows of b.rows, and returns how many. side is the position of the
	// rows' stage in plan.Stage.Inputs: for a join, 0 is the left and 1 the right. The task offers
	// the other rows again later, perhaps in another batch or after a commit.
	//
	// The operator never stops inside a pair. It should stop once taskContext.full is true, after a
	// row that leaves work for resume, and before a row whose b.watermark makes work due that must
	// precede the row. The task then calls advance with the watermark of the first row that was not
	// taken, so taking no row is progress too. Otherwise the operator takes at least one row.
	process(side int, b *batch) (taken int, err error)
	// advance sets the watermark, which never decreases. It emits nothing: the work that has become
	// due is left for resume.
	advance(watermark int64)
	// resume does work that is due, such as closing windows or updating the rows that refer to a
	// changed row, until none is left or taskContext.full is true. It makes some progress in every
	// call, and is cheap when there is no work.
	resume() (more bool, err error)
	// appendPosition appends the few bytes that the operator's constructor needs besides the state.
	appendPosition(dst []byte) []byte
}

// delayer is an operator that may emit a row when the watermark has already passed the row's
// timestamp. The stream time that its task sends on stays behind the watermark by delay, in ms.
type delayer interface {
	delay() int64
}

// waiter is an operator whose results wait for the watermark.
type waiter interface {
	// dueAt returns a watermark below which the operator has nothing to emit, or Never.
	dueAt() int64
}

// newOperator returns the operator of a stage that has inputs, and the steps that follow it.
// position is the operator's part of the last commit, or empty. It is valid only during the call.
// A join emits c.stage.Columns, and a step its own Columns.
func newOperator(c *taskContext, position []byte) (op operator, rest []*plan.Step, err error) {
	steps := c.stage.Steps
	if c.stage.Join != nil {
		op, err = newJoinOperator(c, position)
		return op, steps, err
	}
	if len(steps) > 0 {
		op, err = newStepOperator(c, steps[0], position)
		if op != nil || err != nil {
			return op, steps[1:], err
		}
	}
	return nil, steps, nil
}
