package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// aggregateOp groups rows. It emits the columns keys, bounds and results.
type aggregateOp struct {
	Aggregate
	input *computeOp
	// groups are the GROUP BY expressions, whose values are the columns inputKeys of input.
	groups                []form
	inputKeys             []int
	keys, bounds, results []int
	// rowKey is the key of the input's rows, by which COLLECT_LIST sorts those of a table.
	rowKey []int
	// until is empty, or the id of the column that Aggregate.Corrections describes. It is above the input's other ids.
	until []int
	// dropsEmpty means that a group is deleted when it loses its last row: see isDeclaredTable.
	dropsEmpty bool
	// written are the calls with their arguments as expressions, by which repeated calls are found.
	written []Call
}

func (a *aggregateOp) lower(p *planner, _ []int, previous bool) *pipe {
	args := append(callColumns(a.Calls), a.until...)
	l := a.input.lower(p, union(a.inputKeys, args), a.Retract)
	step := a.Aggregate
	step.OnSource, step.Previous = l.stage.Source != nil && a.Window != nil, previous && !a.Final
	l = l.exchange(a.inputKeys, args, a.Retract)
	step.Calls = l.placeCalls(a.Calls)
	return l.add(&Step{Aggregate: &step}, slices.Concat(a.keys, a.bounds, a.until, a.results))
}

// hasAggregate reports whether a query calls an aggregate function.
func hasAggregate(q *syntax.Query) (found bool) {
	visit := func(e syntax.Expr) bool {
		call, _ := e.(*syntax.Call)
		found = found || call != nil && call.Over == nil && kindOf(call) == function.AggregateKind
		return !found
	}
	for _, item := range q.Items {
		syntax.Walk(item.Expr, visit)
	}
	syntax.Walk(q.Having, visit)
	return found
}

// isDeclaredTable reports whether a table is a source, perhaps filtered and projected. Its groups stay when they
// have lost all rows, as in ksqlDB. Those of any other table do not, because the rows that a join or a GROUP BY
// has in passing depend on the order in which it reads its input.
func isDeclaredTable(table operator) bool {
	switch op := table.(type) {
	case *computeOp:
		return isDeclaredTable(op.input)
	case *filterOp:
		return isDeclaredTable(op.input)
	}
	_, isSource := table.(*sourceOp)
	return isSource
}

// dropEmptyGroups filters the aggregation's result as HAVING COUNT(*) > 0 does.
func (b *builder) dropEmptyGroups() error {
	rows := &syntax.Call{Name: "COUNT", Star: true}
	condition, err := b.above("HAVING", false).condition(&syntax.Binary{
		Op:    ">",
		Left:  rows,
		Right: &syntax.Literal{Kind: types.Int, Text: "0"},
	})
	if err == nil {
		b.filter(condition)
	}
	return err
}

// groupBy starts an aggregation. Its calls are added while the clauses above it are checked.
func (b *builder) groupBy() error {
	p, q := b.p, b.q
	if q.Window != nil && b.changing() {
		return syntax.Errorf(q.Window, "WINDOW needs a stream, but the query reads a table: remove it, or declare the topic as a stream")
	}
	if len(q.PartitionBy) > 0 {
		return syntax.Errorf(q.PartitionBy[0], "GROUP BY already sets the key: remove PARTITION BY")
	}
	keepsEmpty := len(q.GroupBy) > 0 && hasAggregate(q) && b.changing() && isDeclaredTable(b.op)
	if b.postgresGroups(keepsEmpty) {
		keepsEmpty = false
	}
	if p.mode == History && keepsEmpty && !p.currentRowsOnly {
		p.retracts = true
	} else if !p.needsPast {
		p.settle(&b.flow)
	}
	a := &aggregateOp{input: newCompute(b.op)}
	a.Keys, a.Retract, a.NullKeys = len(q.GroupBy), b.changing(), p.mode == History || p.pg.On()
	a.OfTable, a.rowKey = b.table && q.Window == nil, b.wholeKey()
	a.dropsEmpty = a.Retract && a.Keys > 0 && !keepsEmpty
	keys, err := b.groupKeys()
	if err != nil {
		return err
	}
	if a.groups, err = b.keyForms("GROUP BY", keys); err != nil {
		return err
	}
	b.keys = nil
	for _, g := range a.groups {
		id := a.input.define(p, syntax.Format(g.written), g.node, false)
		a.inputKeys, a.keys = append(a.inputKeys, id), append(a.keys, p.newColumn(p.columns[id].Name, g.node.Type, true))
		p.columns[a.keys[len(a.keys)-1]].origin = g.node.Origin
		b.keys = append(b.keys, key{id: a.keys[len(a.keys)-1], forms: []form{g}})
	}
	b.aggregate, b.below = a, b.scope.in("an aggregate's arguments")
	b.op, b.table, b.final = a, true, false
	b.setWindow("", 0, nil)
	if q.Window == nil {
		return nil
	}
	if a.Window, err = windowOf(q.Window, q.Emit == syntax.EmitFinal); err != nil {
		return err
	}
	p.warnOfGrace(q.Window.Grace != nil)
	a.Final = q.Emit == syntax.EmitFinal || p.mode == History
	a.bounds = []int{p.newColumn(windowStart, types.BigIntType, true), p.newColumn(windowEnd, types.BigIntType, true)}
	b.scope.own = slices.Concat(b.scope.own, []named{{name: windowStart, id: a.bounds[0]}, {name: windowEnd, id: a.bounds[1]}})
	b.final = a.Final
	if a.Window.Kind == format.Session {
		b.setWindow(format.Session, 0, a.bounds)
	} else {
		b.setWindow(a.Window.Kind, a.Window.Size, a.bounds)
	}
	return nil
}

func windowOf(s *syntax.Window, final bool) (*Window, error) {
	w := &Window{Size: s.Size.Milliseconds()}
	switch s.Kind {
	case syntax.Tumbling:
		w.Kind, w.Advance = format.Tumbling, w.Size
	case syntax.Hopping:
		w.Kind, w.Advance = format.Hopping, s.Advance.Milliseconds()
	case syntax.Session:
		w.Kind = format.Session
	}
	switch {
	case s.Grace != nil:
		w.Grace = s.Grace.Milliseconds()
	case !final:
		w.Grace = max(0, defaultGrace-w.Size)
	}
	if s.Retention != nil {
		w.Retention = s.Retention.Milliseconds()
	}
	switch {
	case w.Size == 0:
		return nil, syntax.Errorf(s, "a window's size must be at least 1 MILLISECOND")
	case w.Kind == format.Hopping && (w.Advance == 0 || w.Advance > w.Size):
		return nil, syntax.Errorf(s, "ADVANCE BY must be from 1 MILLISECOND to the window's SIZE")
	case w.Kind == format.Hopping && w.Size/w.Advance > maxWindowsPerRow:
		return nil, syntax.Errorf(s, "each row would be in more than %d windows: raise ADVANCE BY", maxWindowsPerRow)
	case s.Retention != nil && w.Retention < w.Size+w.Grace:
		return nil, syntax.Errorf(s, "RETENTION must be at least the window's size plus its GRACE PERIOD, which is %s: raise RETENTION, or set a shorter GRACE PERIOD",
			duration(w.Grace))
	}
	return w, nil
}

// aggregateCall returns the column that holds the result of a call.
func (b *builder) aggregateCall(call *syntax.Call) (*expr.Node, error) {
	p, a := b.p, b.aggregate
	args, err := b.below.checkAll(call.Args)
	if err != nil {
		return nil, err
	}
	written := Call{Function: call.Name, Args: args, Distinct: call.Distinct}
	if i := slices.IndexFunc(a.written, func(c Call) bool { return sameCall(c, written) }); i >= 0 {
		return p.ref(a.results[i]), nil
	}
	name, origin := p.postgresAggregate(call, args)
	if name == "" {
		name = p.aggregateName(call, args)
	}
	f, err := function.ResolveAggregate(name, expr.Arguments(args))
	if err == nil && a.OfTable {
		f, err = function.ResolveOverTable(name, expr.Arguments(args))
	}
	switch {
	case err != nil:
		return nil, errorAt(call, err)
	case call.Star && call.Name != "COUNT" || call.Distinct && len(args) == 0:
		return nil, syntax.Errorf(call, "%s needs an argument here: name a column", call.Name)
	case len(a.Calls) == maxColumns:
		return nil, syntax.Errorf(call, "a query can have at most %d aggregates", maxColumns)
	case a.Retract && !f.CanRetract():
		if name, err = p.retractingName(call); err != nil {
			return nil, err
		}
	}
	stored := Call{Function: name, Args: slices.Clone(args), Distinct: call.Distinct}
	for i, arg := range args {
		if arg.Op != expr.OpConstant {
			stored.Args[i] = p.ref(a.input.define(p, syntax.Format(call.Args[i]), arg, false))
		}
	}
	if a.OfTable && call.Name == "COLLECT_LIST" && !call.Distinct {
		for _, id := range a.rowKey {
			stored.Args = append(stored.Args, p.ref(id))
		}
	}
	id := p.newColumn(syntax.Format(call), f.Result, false)
	p.columns[id].origin = origin
	p.losesSignOfZero(f.Result)
	a.written, a.Calls, a.results = append(a.written, written), append(a.Calls, stored), append(a.results, id)
	return p.ref(id), nil
}

// grouped rewrites an expression to read the result of the query's aggregation, if it has one.
func (b *builder) grouped(at syntax.Node, n *expr.Node) (*expr.Node, error) {
	a := b.aggregate
	if err := b.p.checkSize(at, n); err != nil || a == nil {
		return n, err
	}
	n = n.Replace(func(n *expr.Node) *expr.Node {
		if i := slices.IndexFunc(a.groups, func(g form) bool { return g.node.Equal(n) }); i >= 0 && n.Op != expr.OpConstant {
			return b.p.ref(a.keys[i])
		}
		return nil
	})
	available := slices.Concat(a.keys, a.bounds, a.results)
	if b.rank != nil {
		available = append(available, b.rank.number)
	}
	if rest := without(expr.Columns(n), available); len(rest) > 0 {
		return nil, syntax.Errorf(at, "the column %s has no single value in a group: add it to GROUP BY, or pass it to an aggregate function%s",
			syntax.FormatName(b.p.columns[rest[0]].Name), positionHint(a.groups))
	}
	return n, nil
}

// positionHint explains a number in GROUP BY that groupKeys has left a constant.
func positionHint(groups []form) string {
	for _, g := range groups {
		if l, _ := g.written.(*syntax.Literal); l != nil && l.Kind == types.Int {
			return "; GROUP BY " + l.Text + " groups by that constant here, so write the selected expression in its place"
		}
	}
	return ""
}
