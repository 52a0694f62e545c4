package exec

import "github.com/polylog-mq/polylog/internal/sql/plan"

// newStepOperator returns the operator of a stage's first step, or nil if that step has no state.
// The operator's input has the columns c.stage.Columns.
func newStepOperator(c *taskContext, step *plan.Step, position []byte) (operator, error) {
	switch {
	case step.Latest != nil:
		return newLatestRows(c, step, position), nil

	case step.Aggregate != nil:
		return newAggregation(c, step, position)

	case step.Rank != nil:
		return newRanking(c, step), nil

	case step.Resolve != nil && step.Resolve.JoinKeys > 0:
		return newCandidates(c, step), nil

	case step.Resolve != nil:
		return newResolver(c, step, position), nil

	case step.Collect != nil:
		return newCollector(c), nil
	}
	return nil, nil
}
