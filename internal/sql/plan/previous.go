package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// When a table's row changes, filters and projections run again on its previous row, to learn what
// they made of that row when it was new. The answer is wrong if an expression has been replaced since,
// or does not always give the same result. This file handles both cases:
//
//   - Before an exchange that regroups, the receiver must take back exactly the row that it was given,
//     so the statement is refused.
//   - Anywhere else the answer only saves a needless delete, so the filters do without it: see
//     Filter.KeepPrevious.

// regroups reports whether the stage's receiver takes back the previous rows that it is sent.
func (s *Stage) regroups() bool { return s.Exchange != nil && s.Exchange.Regroup }

// stepsOnPrevious returns the filters and projections whose results for a previous row matter.
func (s *Stage) stepsOnPrevious() []*Step {
	steps := slices.DeleteFunc(slices.Clone(s.Steps), func(s *Step) bool { return s.Filter == nil && s.Project == nil })
	if s.regroups() {
		return steps
	}
	for i, step := range slices.Backward(steps) {
		if step.Filter != nil && step.Filter.Table && !step.Filter.EveryChange {
			return steps[:i+1]
		}
	}
	return nil
}

// expressions returns those of a filter or a projection.
func (s *Step) expressions() []*expr.Node {
	if s.Filter != nil {
		return []*expr.Node{s.Filter.Condition}
	}
	return s.Project.Exprs
}

// keepPrevious sets KeepPrevious on the stage's filters of tables.
func (s *Stage) keepPrevious() {
	for _, step := range s.Steps {
		if f := step.Filter; f != nil {
			f.KeepPrevious = f.Table
		}
	}
}

// sameOnPrevious reports whether two stages with the same input treat a previous row alike.
func sameOnPrevious(a, b *Stage) bool {
	return slices.EqualFunc(a.stepsOnPrevious(), b.stepsOnPrevious(), func(x, y *Step) bool {
		if (x.Filter == nil) != (y.Filter == nil) || x.Filter != nil && x.Filter.KeepPrevious != y.Filter.KeepPrevious {
			return false
		}
		return slices.EqualFunc(x.expressions(), y.expressions(), (*expr.Node).Equal)
	})
}

// volatileFunction names a function in the steps whose result can differ for the same arguments and that
// matches, or returns "".
func volatileFunction(steps []*Step, matches func(name string) bool) (name string) {
	for _, step := range steps {
		for _, n := range step.expressions() {
			n.Walk(func(n *expr.Node) bool {
				if n.Op == expr.OpCall && matches(n.Name) {
					if f, err := function.Resolve(n.Name, expr.Arguments(n.Args)); err == nil && f.Volatile {
						name = n.Name
					}
				}
				return name == ""
			})
		}
	}
	return name
}

// handleVolatile adapts or refuses a plan that applies a function such as RANDOM to previous rows.
func (p *Plan) handleVolatile(at syntax.Node) error {
	for _, s := range p.Stages {
		switch name := volatileFunction(s.stepsOnPrevious(), func(string) bool { return true }); {
		case name == "":
		case s.regroups() && readsClock(name):
			return syntax.Errorf(at, "%s() changes with time, so the query could not take back a table's row when it changes: %s", name, clockAdvice)
		case s.regroups():
			return syntax.Errorf(at, "%s() gives another result each time, so the query could not take back a table's row when it changes: "+
				"store the result with CREATE TABLE ... AS SELECT first, and group or join that table", name)
		default:
			s.keepPrevious()
		}
	}
	return nil
}
