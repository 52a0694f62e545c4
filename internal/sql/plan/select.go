package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// selection is the result of a query.
type selection struct {
	flow
	outputs []output
	// pseudo are the pseudo-columns that an outer query can use without selecting them here.
	pseudo []named
	order  []Order
}

// builder plans one SELECT, clause by clause. Its flow is the result of the clauses so far.
type builder struct {
	flow
	p        *planner
	q        *syntax.Query
	scope    *scope
	lastJoin *joinOp
	// fullJoinKeys are the expressions that full joins were on.
	fullJoinKeys []*expr.Node
	// strictKeys is set from the first join that ksqlDB does not have, and with the semantics postgres: see isKey.
	// paddedKey means that an outer join can leave key columns NULL: see replacePaddedKey.
	strictKeys, paddedKey bool
	// partition are the expressions of PARTITION BY.
	partition []form

	explode   *explodeOp
	aggregate *aggregateOp
	// below is the scope of the aggregates' arguments.
	below *scope
	rank  *rankOp
}

func (p *planner) query(q *syntax.Query) (*selection, error) {
	if len(q.OrderBy) > maxKeys {
		return nil, syntax.Errorf(q.OrderBy[0].Expr, "ORDER BY can have at most %d expressions", maxKeys)
	}
	if len(q.Union) > 0 {
		return p.unionAll(q)
	}
	return p.selectOne(q, q.OrderBy)
}

// settle makes a table of a query over history emit only its final rows.
func (p *planner) settle(f *flow) {
	if p.mode == History && f.changing() {
		f.op, f.final = &collectOp{input: f.op, keys: f.wholeKey()}, true
	}
}

// selectOne plans a SELECT without its UNION ALL and LIMIT.
func (p *planner) selectOne(q *syntax.Query, orderBy []syntax.Order) (*selection, error) {
	first, err := p.from(q.From)
	if err != nil {
		return nil, err
	}
	b := &builder{flow: first.flow, p: p, q: q, scope: &scope{p: p, inputs: []*input{first}, items: q.Items}, strictKeys: p.pg.On()}
	for i := range q.Joins {
		if err := b.join(&q.Joins[i]); err != nil {
			return nil, err
		}
		b.filterJoined(b.lastJoin.filters)
	}
	b.replacePaddedKey()
	b.settleBeforeFailure()
	if q.Where != nil {
		condition, err := b.scope.in("WHERE").condition(q.Where)
		if err != nil {
			return nil, err
		}
		b.filterJoined(condition.Conjuncts())
		if first.source != nil && len(q.Joins) == 0 {
			first.source.condition = condition
		}
	}
	switch aggregates := hasAggregate(q); {
	case q.Emit == syntax.EmitFinal && q.Window == nil:
		err = syntax.Errorf(q, "EMIT FINAL emits a window when it closes, but this SELECT has no WINDOW: write EMIT CHANGES")
	case aggregates || len(q.GroupBy) > 0:
		err = b.groupBy()
	case q.Window != nil:
		err = syntax.Errorf(q.Window, "WINDOW groups rows, but the query does not aggregate them: add GROUP BY and an aggregate function")
	case q.Having != nil:
		err = syntax.Errorf(q.Having, "HAVING filters groups, but the query has none: write WHERE")
	case len(q.PartitionBy) > 0:
		err = b.partitionBy()
	}
	if err != nil {
		return nil, err
	}
	return b.finish(orderBy)
}

func (b *builder) filter(condition *expr.Node) {
	b.op = &filterOp{input: b.op, condition: condition, table: b.changing()}
}

// keyForms checks the expressions of GROUP BY or PARTITION BY.
func (b *builder) keyForms(clause string, list []syntax.Expr) (forms []form, _ error) {
	if len(list) > maxKeys {
		return nil, syntax.Errorf(list[0], "%s can have at most %d expressions", clause, maxKeys)
	}
	for _, e := range list {
		n, err := b.scope.in(clause).check(e)
		if err != nil {
			return nil, err
		}
		f := form{node: n, written: e}
		if slices.ContainsFunc(forms, f.matches) {
			return nil, syntax.Errorf(e, "%s lists %s twice: remove one", clause, syntax.Format(e))
		}
		if err := checkKeyType(f); err != nil {
			return nil, err
		}
		b.p.pg.Equates(n)
		forms = append(forms, f)
	}
	return forms, nil
}

// checkKeyType refuses a key whose equal values could have different bytes, or that has no type.
func checkKeyType(f form) error {
	switch {
	case contains(f.node.Type, types.Null):
		return syntax.Errorf(f.written, "NULL cannot be part of a key; only PARTITION BY NULL, alone, removes a stream's key")
	case contains(f.node.Type, types.Map):
		return syntax.Errorf(f.written, "%s contains a MAP, which cannot be a key or be ordered: use one of its entries, or a STRUCT", syntax.Format(f.written))
	}
	return nil
}

func contains(t *types.Type, kind types.Kind) bool {
	return t != nil && (t.Kind == kind || contains(t.Key, kind) || contains(t.Elem, kind) ||
		slices.ContainsFunc(t.Fields, func(f types.Field) bool { return contains(f.Type, kind) }))
}

func (b *builder) partitionBy() (err error) {
	list := b.q.PartitionBy
	if b.table {
		return syntax.Errorf(list[0], "PARTITION BY needs a stream, but the query reads a table: use GROUP BY to change a table's key")
	}
	b.keys = nil
	if l, _ := list[0].(*syntax.Literal); l != nil && l.Kind == types.Null && len(list) == 1 {
		b.setWindow("", 0, nil)
		return nil
	}
	if b.partition, err = b.keyForms("PARTITION BY", list); err != nil {
		return err
	}
	compute := newCompute(b.op)
	for _, f := range b.partition {
		b.keys = append(b.keys, key{id: compute.define(b.p, syntax.Format(f.written), f.node, true), forms: []form{f}})
	}
	b.op = compute
	return nil
}

// above returns the scope of a clause that is evaluated after the aggregation.
func (b *builder) above(clause string, rank bool) *scope {
	s := b.scope.in(clause)
	s.special = func(call *syntax.Call, kind function.Kind) (*expr.Node, error) {
		switch {
		case call.Over != nil && rank && call.Name == "ROW_NUMBER":
			return b.rowNumber(call)
		case call.Over == nil && kind == function.AggregateKind && b.aggregate != nil:
			return b.aggregateCall(call)
		case call.Over == nil && kind == function.TableKind && clause == "SELECT":
			return b.tableCall(call)
		}
		return nil, nil
	}
	return s
}

// tableCall returns the column that holds the elements of a table function's result.
func (b *builder) tableCall(call *syntax.Call) (*expr.Node, error) {
	switch {
	case b.aggregate != nil:
		return nil, syntax.Errorf(call, "%s cannot be combined with GROUP BY: select it in a subquery, and group that", call.Name)
	case b.table && b.p.mode != History && b.p.mode != Pull:
		return nil, syntax.Errorf(call, "%s gives several rows for one key, so it needs a stream, but the query reads a table", call.Name)
	case call.Star || call.Distinct:
		return nil, syntax.Errorf(call, "* and DISTINCT are only for aggregate functions, and %s is none", call.Name)
	}
	args, err := b.scope.in("another table function").checkAll(call.Args)
	if err != nil {
		return nil, err
	}
	f, err := function.ResolveTable(call.Name, expr.Arguments(args))
	if err != nil {
		return nil, errorAt(call, err)
	}
	b.p.pg.Lacks(call.Name)
	if b.explode == nil {
		b.p.settle(&b.flow)
		b.explode = &explodeOp{input: b.op}
		b.op = b.explode
	}
	id := b.p.newColumn(syntax.Format(call), f.Result.Elem, false)
	b.explode.calls, b.explode.results = append(b.explode.calls, Call{Function: call.Name, Args: args}), append(b.explode.results, id)
	return b.p.ref(id), nil
}

// finish plans the SELECT list and the clauses that follow the grouping.
func (b *builder) finish(orderBy []syntax.Order) (*selection, error) {
	p, q := b.p, b.q
	b.settleBeforeFailure()
	items, err := b.items()
	if err != nil {
		return nil, err
	}
	if b.aggregate != nil && b.aggregate.dropsEmpty && (hasAggregate(q) || p.mode == History) {
		if err := b.dropEmptyGroups(); err != nil {
			return nil, err
		}
	}
	if err := b.filterResults(items); err != nil {
		return nil, err
	}
	if b.aggregate != nil && len(b.aggregate.Calls) == 0 && p.mode != History {
		return nil, syntax.Errorf(q.GroupBy[0], "GROUP BY needs an aggregate function in SELECT or HAVING, such as COUNT(*)")
	}
	compute := newCompute(b.op)
	s := new(selection)
	if s.outputs, err = b.outputs(items, compute); err != nil {
		return nil, err
	}
	b.op = compute
	s.flow = b.flow
	if q.Distinct {
		if p.mode != History {
			return nil, syntax.Errorf(q, "DISTINCT is for queries without EMIT; to drop repeats from a stream, write QUALIFY ROW_NUMBER() OVER (PARTITION BY ...) = 1; "+
				"for a table's distinct values, write SELECT a, COUNT(*) AS n FROM t GROUP BY a HAVING COUNT(*) > 0")
		}
		p.settle(&s.flow)
		// A stream's record without a value would delete an equal row. No such record passes a filter.
		withValues := &filterOp{input: s.op, condition: &expr.Node{Op: expr.OpConstant, Type: types.BooleanType, Int: 1}}
		s.op, s.keys, s.table, s.final = &collectOp{input: withValues, keys: union(s.outputIDs())}, nil, false, false
		s.setWindow("", 0, nil)
		for i := range s.outputs {
			s.outputs[i].key = -1
			p.pg.Equates(p.ref(s.outputs[i].id))
		}
		return s, p.orderOutputs(s, orderBy)
	}
	if b.aggregate == nil && len(q.Joins) == 0 {
		s.pseudo = b.scope.inputs[0].pseudo
	} else if s.bounds != nil {
		s.pseudo = []named{{name: windowStart, id: s.bounds[0]}, {name: windowEnd, id: s.bounds[1]}}
	}
	return s, b.orderBy(s, orderBy, compute)
}

// filterResults applies HAVING and QUALIFY, which may use the aliases of the SELECT list.
func (b *builder) filterResults(items []item) error {
	check := func(clause string, e syntax.Expr) (*expr.Node, error) {
		s := b.above(clause, clause == "QUALIFY")
		s.aliases = map[string]*expr.Node{}
		for _, it := range items {
			// A column of the source takes precedence over an alias.
			if it.aliased && !b.scope.has(it.name) && (clause == "QUALIFY" || b.rank == nil) {
				s.aliases[it.name] = it.node
			}
		}
		n, err := s.condition(e)
		if err != nil {
			return nil, err
		}
		return b.grouped(e, n)
	}
	if b.q.Having != nil {
		condition, err := check("HAVING", b.q.Having)
		if err != nil {
			return err
		}
		b.filter(condition)
	}
	if b.q.Qualify == nil {
		return nil
	}
	condition, err := check("QUALIFY", b.q.Qualify)
	if err != nil {
		return err
	}
	return b.qualify(condition)
}

// orderBy resolves ORDER BY, whose expressions need not be selected.
func (b *builder) orderBy(s *selection, list []syntax.Order, compute *computeOp) error {
	for _, o := range list {
		id, found := s.find(o.Expr)
		if !found {
			if l, _ := o.Expr.(*syntax.Literal); l != nil {
				return syntax.Errorf(l, "ORDER BY takes a column's position from 1 to %d, or an expression", len(s.outputs))
			}
			n, err := b.above("ORDER BY", true).check(o.Expr)
			if err == nil {
				n, err = b.grouped(o.Expr, n)
			}
			if err != nil {
				return err
			}
			id = compute.define(b.p, syntax.Format(o.Expr), n, false)
		}
		s.order = append(s.order, b.p.sortedBy(id, o))
	}
	return nil
}

// orderOutputs resolves an ORDER BY that can use only selected columns.
func (p *planner) orderOutputs(s *selection, list []syntax.Order) error {
	for _, o := range list {
		id, found := s.find(o.Expr)
		if !found {
			return syntax.Errorf(o.Expr, "after DISTINCT or UNION ALL, ORDER BY takes the name or the position of a selected column")
		}
		s.order = append(s.order, p.sortedBy(id, o))
	}
	return nil
}
