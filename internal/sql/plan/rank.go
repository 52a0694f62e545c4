package plan

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// rankOp numbers the first rows of each key.
type rankOp struct {
	call   *syntax.Call
	input  *computeOp
	forms  []form // of keys
	keys   []int
	order  []Order
	limit  int
	number int
}

func (r *rankOp) lower(p *planner, need []int, previous bool) *pipe {
	need = union(without(need, []int{r.number}), orderColumns(r.order))
	l := r.input.lower(p, union(need, r.keys), false).exchange(r.keys, need, false)
	step := &Rank{Keys: len(r.keys), Order: l.placeOrder(r.order), Limit: r.limit, Previous: previous}
	return l.add(&Step{Rank: step}, append(slices.Clone(l.ids), r.number))
}

// numbering returns a text that is equal for two calls of ROW_NUMBER that number rows alike. NULLS LAST is the default,
// except with the semantics postgres.
func (p *planner) numbering(call *syntax.Call) string {
	plain, over := *call, *call.Over
	plain.Over, over.OrderBy = &over, slices.Clone(over.OrderBy)
	for i := range over.OrderBy {
		over.OrderBy[i].NullsLast = over.OrderBy[i].NullsLast && p.pg.On()
	}
	return syntax.Format(&plain)
}

// rowNumber returns the column of ROW_NUMBER() OVER (...), of which a query has one.
func (b *builder) rowNumber(call *syntax.Call) (*expr.Node, error) {
	p := b.p
	switch {
	case len(call.Args) > 0 || call.Star:
		return nil, syntax.Errorf(call, "ROW_NUMBER takes no arguments")
	case len(call.Over.PartitionBy)+len(call.Over.OrderBy) > maxKeys:
		return nil, syntax.Errorf(call, "OVER can have at most %d expressions", maxKeys)
	case b.rank != nil && p.numbering(b.rank.call) != p.numbering(call):
		return nil, syntax.Errorf(call, "a query can number its rows in one way only: use a subquery for the other")
	case b.rank != nil:
		return p.ref(b.rank.number), nil
	case b.q.Qualify == nil:
		return nil, syntax.Errorf(call, "ROW_NUMBER needs a bound on the rows to keep: add QUALIFY ROW_NUMBER() OVER (...) <= n to this SELECT")
	}
	r, s := &rankOp{call: call, input: newCompute(nil)}, b.above("OVER", false)
	define := func(e syntax.Expr) (f form, id int, err error) {
		if f.node, err = s.check(e); err != nil {
			return f, 0, err
		}
		f.written = e
		n, err := b.grouped(e, f.node)
		if err != nil {
			return f, 0, err
		}
		return f, r.input.define(p, syntax.Format(e), n, true), checkKeyType(f)
	}
	for _, e := range call.Over.PartitionBy {
		f, id, err := define(e)
		if err != nil {
			return nil, err
		}
		p.pg.Equates(f.node)
		r.forms, r.keys = append(r.forms, f), append(r.keys, id)
	}
	for _, o := range call.Over.OrderBy {
		_, id, err := define(o.Expr)
		if err != nil {
			return nil, err
		}
		r.order = append(r.order, p.sortedBy(id, o))
	}
	r.number = p.newColumn("ROW_NUMBER()", types.BigIntType, true)
	b.rank = r
	return p.ref(r.number), nil
}

// qualify applies QUALIFY, whose checked condition is given.
func (b *builder) qualify(condition *expr.Node) error {
	p, r, at := b.p, b.rank, b.q.Qualify
	limit := int64(math.MaxInt64)
	if r != nil {
		limit = boundsOf(condition, r.number).Max
	}
	if limit < 1 || limit > maxRank {
		return syntax.Errorf(at, "QUALIFY must keep from 1 to %d rows of each key: write ROW_NUMBER() OVER (...) <= n", maxRank)
	}
	p.settle(&b.flow)
	if b.changing() {
		return syntax.Errorf(at, "QUALIFY ranks rows that never change, but these are a table's: read a stream, or windows with EMIT FINAL")
	}
	r.input.input, r.limit = b.op, int(limit)
	b.op, b.table, b.final = r, b.table || len(r.order) > 0, b.table && len(r.order) == 0
	if len(r.order) > 0 {
		b.keys = nil
		b.setWindow("", 0, nil)
		for i, id := range r.keys {
			p.columns[id].onDelete = true
			b.keys = append(b.keys, key{id: id, forms: r.forms[i : i+1]})
		}
		if limit > 1 || len(r.keys) == 0 {
			b.keys = append(b.keys, key{id: r.number, forms: []form{p.columnForm("", named{name: "ROW_NUMBER()", id: r.number})}})
		}
	}
	if op, _ := comparison(condition, r.number); op != "<" && op != "<=" && (op != "=" || limit > 1) {
		b.filter(condition)
	}
	return nil
}
