package exec

import (
	"math"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// lambdaBudget keeps a task's steps short although one row's lambdas may take milliseconds. It counts
// steps as package expr does. Earlier rows say nothing about the cost of the next ones, and not every
// batch can be cut, so the batches of a stage with lambdas are always small.
type lambdaBudget struct {
	// perBatch is the work that one batch may do, and left is what remains of it.
	perBatch, left int
	// spent is the work of the task's current step.
	spent int
}

// stepIsOver reports whether the task's step has done its work, including that of the current batch.
func (b *lambdaBudget) stepIsOver() bool { return b.spent+(b.perBatch-b.left) >= stepLambdaSteps }

// newLambdaBudget returns the budget of a stage, and the most rows that its batches may have.
func newLambdaBudget(stage *plan.Stage) (_ lambdaBudget, batchRows int) {
	total, exploded := 0, false
	for _, step := range stage.Steps {
		n := countLambdas(step, exploded || stage.Source == nil)
		if n > 0 && exploded { // a batch is one row, so that no result depends on its neighbours
			return lambdaBudget{perBatch: maxExplodedSteps}, 1
		}
		total, exploded = total+n, exploded || step.Explode != nil
	}
	batchRows = types.BatchRows
	if total > 0 {
		batchRows = max(1, batchLambdas/total)
	}
	return lambdaBudget{perBatch: math.MaxInt}, batchRows
}

// countLambdas counts a step's calls of functions with lambdas, except those inside a lambda.
// Searches for patterns count too if the batch cannot be cut short after an expensive one.
func countLambdas(step *plan.Step, searches bool) (count int) {
	var visit func(n *expr.Node) bool
	visit = func(n *expr.Node) bool {
		if searches && n.Op == expr.OpCall && (n.Name == "LIKE" || strings.HasPrefix(n.Name, "REGEXP_")) {
			count++
		}
		if n.Op != expr.OpTransform && n.Op != expr.OpFilter && n.Op != expr.OpReduce {
			return true
		}
		count++
		n.Args[0].Walk(visit)
		if n.Op == expr.OpReduce {
			n.Args[1].Walk(visit)
		}
		return false
	}
	step.WalkExpressions(visit)
	return count
}
