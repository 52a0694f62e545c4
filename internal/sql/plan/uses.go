package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Use is a column of a source stage, or a field inside one.
type Use struct {
	Column int
	// Path has the positions of the fields that lead to it, the outermost first.
	Path []int
	Type *types.Type
}

// UsesOf returns the columns and fields of a source stage on which the query's results depend. A table's source
// reads more than those.
func (p *Plan) UsesOf(stage int) []Use {
	var t useTracker
	for i, c := range p.Stages[stage].Columns {
		t.origins = append(t.origins, &Use{Column: i, Type: c.Type})
	}
	for {
		s := p.Stages[stage]
		for _, step := range s.Steps {
			t.pass(step)
		}
		if s.Exchange == nil {
			t.useLeading(len(t.origins))
			return t.uses
		}
		t.useLeading(s.Exchange.Keys)
		next := p.receiver(stage)
		for i := 1; next.Join != nil && i <= next.Join.Compared; i++ {
			t.use(t.origins[len(t.origins)-i])
		}
		if next.Join != nil && next.Inputs[1] == stage {
			t.origins = append(make([]*Use, len(p.Stages[next.Inputs[0]].Output())), t.origins[next.Join.Keys:]...)
		}
		t.resize(len(next.Columns))
		stage = slices.Index(p.Stages, next)
	}
}

// useTracker follows a source's columns through a plan.
type useTracker struct {
	// origins says what each of the current columns is a copy of, and has nil for all others.
	origins []*Use
	uses    []Use
}

func (t *useTracker) pass(step *Step) {
	switch {
	case step.Project != nil:
		next := make([]*Use, len(step.Project.Exprs))
		for i, n := range step.Project.Exprs {
			next[i] = t.originOf(n)
			if next[i] == nil {
				n.Walk(t.visit)
			}
		}
		t.origins = next
	case step.Aggregate != nil:
		for _, call := range step.Aggregate.Calls {
			for _, n := range call.Args {
				n.Walk(t.visit)
			}
		}
		t.origins = nil
	case step.Rank != nil:
		t.useOrder(step.Rank.Order)
	case step.Sort != nil:
		t.useOrder(step.Sort.Order)
	default:
		step.WalkExpressions(t.visit)
	}
	t.resize(len(step.Columns))
}

// resize follows a step that keeps its input's columns in front.
func (t *useTracker) resize(columns int) {
	t.origins = append(t.origins, make([]*Use, max(columns-len(t.origins), 0))...)[:columns]
}

// originOf returns what an expression is a copy of, or nil.
func (t *useTracker) originOf(n *expr.Node) *Use {
	if n.Op == expr.OpColumn {
		return t.origins[n.Index]
	}
	if n.Op == expr.OpField {
		if outer := t.originOf(n.Args[0]); outer != nil {
			return &Use{Column: outer.Column, Path: append(slices.Clip(outer.Path), n.Index), Type: n.Type}
		}
	}
	return nil
}

// visit is the argument of expr.Node.Walk for an expression that is computed.
func (t *useTracker) visit(n *expr.Node) bool {
	origin := t.originOf(n)
	t.use(origin)
	return origin == nil
}

func (t *useTracker) use(u *Use) {
	if u != nil && !slices.ContainsFunc(t.uses, func(o Use) bool { return o.Column == u.Column && slices.Equal(o.Path, u.Path) }) {
		t.uses = append(t.uses, *u)
	}
}

func (t *useTracker) useLeading(columns int) {
	for _, u := range t.origins[:columns] {
		t.use(u)
	}
}

func (t *useTracker) useOrder(orders []Order) {
	for _, o := range orders {
		t.use(t.origins[o.Column])
	}
}
