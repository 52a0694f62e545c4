package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A query is planned in two passes. The first builds a tree of operators, in whose expressions a
// column is an id that is unique in the statement. The second, lower, goes down that tree with the
// ids that are needed, and comes back up appending steps, in which a column is a position. So a
// column that nothing needs is never decoded, computed or exchanged.

// column is a column of the first pass.
type column struct {
	types.Field
	// onDelete is set if the column has a value in a delete.
	onDelete bool
	origin   expr.Origin
}

// newColumn returns the id of a new column.
func (p *planner) newColumn(name string, t *types.Type, onDelete bool) int {
	p.columns = append(p.columns, column{Field: types.Field{Name: name, Type: t}, onDelete: onDelete})
	return len(p.columns) - 1
}

// checkSize counts an expression against the bounds on a plan's size.
func (p *planner) checkSize(at syntax.Node, n *expr.Node) error {
	n.Walk(func(n *expr.Node) bool {
		if p.result.Parts <= maxPlanParts {
			p.result.Parts += partsOf(n.Type)
		}
		return p.result.Parts <= maxPlanParts
	})
	if p.result.Parts > maxPlanParts || len(p.columns) > maxPlanColumns {
		return syntax.Errorf(at, "the query is too large to plan: split it into several queries")
	}
	return p.catalog.Reserve(p.result.Parts)
}

func partsOf(t *types.Type) int {
	if t == nil {
		return 0
	}
	parts := 1 + partsOf(t.Key) + partsOf(t.Elem)
	for _, f := range t.Fields {
		parts += partsOf(f.Type)
	}
	return parts
}

func (p *planner) ref(id int) *expr.Node {
	n := expr.Column(id, p.columns[id].Type)
	n.Origin = p.columns[id].origin
	return n
}

func (p *planner) fields(ids []int) []types.Field {
	fields := make([]types.Field, len(ids))
	for i, id := range ids {
		fields[i] = p.columns[id].Field
	}
	return fields
}

// operator is a node of the first pass's tree.
type operator interface {
	// lower returns a pipe with at least the columns need. With previous, a table's changes come with
	// their previous rows.
	lower(p *planner, need []int, previous bool) *pipe
}

// pipe is a stage that steps can still be appended to.
type pipe struct {
	p     *planner
	stage *Stage
	ids   []int // of the columns that leave the last step
}

func (p *planner) newPipe(s *Stage, ids []int) *pipe {
	s.Columns = p.fields(ids)
	return &pipe{p: p, stage: s, ids: ids}
}

func (l *pipe) add(s *Step, ids []int) *pipe {
	s.Columns, l.ids = l.p.fields(ids), ids
	l.stage.Steps = append(l.stage.Steps, s)
	return l
}

// place turns the ids in an expression into positions.
func (l *pipe) place(n *expr.Node) *expr.Node {
	return n.Remap(func(id int) int { return slices.Index(l.ids, id) })
}

func (l *pipe) placeCalls(calls []Call) []Call {
	calls = slices.Clone(calls)
	for i := range calls {
		calls[i].Args = slices.Clone(calls[i].Args)
		for j, arg := range calls[i].Args {
			calls[i].Args[j] = l.place(arg)
		}
	}
	return calls
}

func (l *pipe) placeOrder(order []Order) []Order {
	order = slices.Clone(order)
	for i := range order {
		order[i].Column = slices.Index(l.ids, order[i].Column)
	}
	return order
}

// project appends a Project whose result is ids. Those that are not in defined are passed on.
func (l *pipe) project(ids []int, defined map[int]*expr.Node) *pipe {
	project := &Project{Exprs: make([]*expr.Node, len(ids))}
	for i, id := range ids {
		n := defined[id]
		if n == nil {
			n = l.p.ref(id)
		}
		project.Exprs[i] = l.place(n)
		if l.p.columns[id].onDelete {
			project.OnDelete = append(project.OnDelete, i)
		}
	}
	l.mergeInto(project)
	return l.add(&Step{Project: project}, ids)
}

// mergeInto removes the last step if it is a Project whose work next can do without computing
// anything twice.
func (l *pipe) mergeInto(next *Project) {
	steps := l.stage.Steps
	if len(steps) == 0 || steps[len(steps)-1].Project == nil {
		return
	}
	last := steps[len(steps)-1].Project
	used := make([]bool, len(last.Exprs))
	for _, n := range next.Exprs {
		for _, i := range expr.Columns(n) {
			// Inside another expression, an error would make that whole expression NULL.
			if last.Exprs[i].Op != expr.OpColumn && (used[i] || n.Op != expr.OpColumn) {
				return
			}
			used[i] = true
		}
	}
	for i, n := range next.Exprs {
		next.Exprs[i] = n.Replace(func(n *expr.Node) *expr.Node {
			if n.Op == expr.OpColumn {
				return last.Exprs[n.Index]
			}
			return nil
		})
	}
	l.stage.Steps = steps[:len(steps)-1]
}

// arrange makes the pipe's columns exactly ids.
func (l *pipe) arrange(ids []int) *pipe {
	if slices.Equal(l.ids, ids) {
		return l
	}
	return l.project(ids, nil)
}

// send ends the stage with an exchange of the columns ids, and returns the stage's number.
func (l *pipe) send(ids []int, e Exchange) int {
	l.arrange(ids)
	for _, id := range ids[:e.Keys] {
		l.p.losesSignOfZero(l.p.columns[id].Type)
	}
	l.stage.Exchange = &e
	l.p.stages = append(l.p.stages, l.stage)
	return len(l.p.stages) - 1
}

// exchange sends the columns keys and rest to the owners of keys, and returns the receiving stage.
func (l *pipe) exchange(keys, rest []int, regroup bool) *pipe {
	ids := slices.Concat(keys, without(rest, keys))
	return l.p.newPipe(&Stage{Inputs: []int{l.send(ids, Exchange{Keys: len(keys), Regroup: regroup})}}, ids)
}

// union returns the ids of all lists in ascending order, each once.
func union(lists ...[]int) []int {
	ids := slices.Concat(lists...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// without returns the ids that are not in other, in ascending order, each once.
func without(ids, other []int) []int {
	return slices.DeleteFunc(union(ids), func(id int) bool { return slices.Contains(other, id) })
}

func callColumns(calls []Call) (ids []int) {
	for _, c := range calls {
		ids = append(ids, expr.Columns(c.Args...)...)
	}
	return ids
}

func orderColumns(order []Order) (ids []int) {
	for _, o := range order {
		ids = append(ids, o.Column)
	}
	return ids
}

// computeOp adds columns that are defined by expressions over its input.
type computeOp struct {
	input   operator
	defined map[int]*expr.Node
}

func newCompute(input operator) *computeOp {
	return &computeOp{input: input, defined: map[int]*expr.Node{}}
}

// define returns the id of a column with the value n. A key is computed for a delete too, if the
// delete has the columns that it reads.
func (c *computeOp) define(p *planner, name string, n *expr.Node, key bool) int {
	if n.Op == expr.OpColumn {
		return n.Index
	}
	key = key && !slices.ContainsFunc(expr.Columns(n), func(id int) bool { return !p.columns[id].onDelete })
	id := p.newColumn(name, n.Type, key)
	c.defined[id], p.columns[id].origin = n, n.Origin
	return id
}

func (c *computeOp) lower(p *planner, need []int, previous bool) *pipe {
	var reads []int
	computes := false
	for _, id := range need {
		if n := c.defined[id]; n != nil {
			reads, computes = append(reads, expr.Columns(n)...), true
		} else {
			reads = append(reads, id)
		}
	}
	l := c.input.lower(p, union(reads), previous)
	if !computes {
		return l
	}
	return l.project(union(need), c.defined)
}

type filterOp struct {
	input     operator
	condition *expr.Node
	table     bool
	// everyChange is Filter.EveryChange.
	everyChange bool
}

func (f *filterOp) lower(p *planner, need []int, _ bool) *pipe {
	l := f.input.lower(p, union(need, expr.Columns(f.condition)), f.table && !f.everyChange)
	return l.add(&Step{Filter: &Filter{Condition: l.place(f.condition), Table: f.table, EveryChange: f.everyChange}}, l.ids)
}

type explodeOp struct {
	input   operator
	calls   []Call
	results []int
}

func (e *explodeOp) lower(p *planner, need []int, _ bool) *pipe {
	l := e.input.lower(p, union(without(need, e.results), callColumns(e.calls)), false)
	return l.add(&Step{Explode: &Explode{Calls: l.placeCalls(e.calls)}}, slices.Concat(l.ids, e.results))
}

type collectOp struct {
	input operator
	keys  []int
}

func (c *collectOp) lower(p *planner, need []int, _ bool) *pipe {
	l := c.input.lower(p, union(need, c.keys), false).exchange(c.keys, need, false)
	return l.add(&Step{Collect: &Collect{Keys: len(c.keys)}}, l.ids)
}
