package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// A join matches rows by equalities. Any other condition of ON is a filter, which must not remove a row that an outer
// join keeps:
//
//	inner join                        the filter applies to the result
//	on a side that is not kept        the filter applies to that side, before the join
//	on a side that is kept            one more equality, which is NULL where the filter fails
//	on both sides of an outer join    refused

// joinSides says which sides of a join an expression reads.
type joinSides struct{ left, right bool }

func (j *joinOp) sidesOf(n *expr.Node) (s joinSides) {
	for _, id := range expr.Columns(n) {
		s.left, s.right = s.left || !j.isRight(id), s.right || j.isRight(id)
	}
	return s
}

// onEqualities returns a copy of a join whose ON has only equalities. It places the filters, and spells out USING.
func (b *builder) onEqualities(j *syntax.Join, op *joinOp, right *input) (*syntax.Join, error) {
	equalities, err := b.using(j, right)
	if err != nil {
		return nil, err
	}
	if j.On != nil {
		if equalities, err = b.separateFilters(j, op, right); err != nil {
			return nil, err
		}
	}
	plain := *j
	switch {
	case j.On != nil && slices.Equal(equalities, conjuncts(j.On)):
	case len(equalities) == 1:
		plain.On = equalities[0]
	default:
		plain.On = &syntax.Logical{Pos: equalities[0].Position(), Op: "AND", Operands: equalities}
	}
	return &plain, nil
}

// separateFilters returns the equalities of ON, and places its other conditions.
func (b *builder) separateFilters(j *syntax.Join, op *joinOp, right *input) (equalities []syntax.Expr, _ error) {
	var filters []syntax.Expr
	var first *syntax.Binary
	for _, e := range conjuncts(j.On) {
		equal, err := b.orientedEquality(e, op)
		switch {
		case err != nil:
			return nil, err
		case equal == nil:
			filters = append(filters, e)
			continue
		case first == nil:
			first = equal
		}
		equalities = append(equalities, e)
	}
	if first == nil {
		return nil, syntax.Errorf(j.On, "ON must compare a column of %s with one of an earlier source, as in a.id = b.id; "+
			"other conditions can follow after AND", syntax.FormatName(right.alias))
	}
	for _, e := range filters {
		n, err := b.scope.in("ON").condition(e)
		if err != nil {
			return nil, err
		}
		switch reads := op.sidesOf(n); {
		case j.Kind == syntax.InnerJoin:
			op.filters = append(op.filters, n)
		case reads.left && reads.right:
			return nil, syntax.Errorf(e, "in an outer join, only an equality can use both sides, and WHERE would drop the unmatched rows: "+
				"write an inner JOIN with this condition in a subquery, and outer join that on the key of the kept side")
		case j.Kind == syntax.LeftJoin && !reads.left:
			right.op = &filterOp{input: right.op, condition: n, table: right.changing()}
		case j.Kind == syntax.RightJoin && !reads.right:
			b.filter(n)
		default:
			equalities = append(equalities, guardedEquality(*first, e, reads))
		}
	}
	return equalities, nil
}

// orientedEquality returns an equality between the two sides of a join, with the new input on its right. It returns nil
// for any other condition.
func (b *builder) orientedEquality(e syntax.Expr, op *joinOp) (oriented *syntax.Binary, _ error) {
	equal, _ := e.(*syntax.Binary)
	if equal == nil || equal.Op != "=" {
		return oriented, nil
	}
	operands, err := b.scope.in("ON").checkAll(syntax.Operands(equal))
	if err != nil {
		return nil, err
	}
	switch [2]joinSides{op.sidesOf(operands[0]), op.sidesOf(operands[1])} {
	case [2]joinSides{{left: true}, {right: true}}:
		oriented = equal
	case [2]joinSides{{right: true}, {left: true}}:
		oriented = &syntax.Binary{Pos: equal.Pos, Op: "=", Left: equal.Right, Right: equal.Left}
	}
	return oriented, nil
}

// guardedEquality returns an oriented equality that matches nothing where a filter on one side is not true.
func guardedEquality(equal syntax.Binary, filter syntax.Expr, reads joinSides) syntax.Expr {
	side := &equal.Left
	if reads.right {
		side = &equal.Right
	}
	*side = &syntax.Case{Pos: filter.Position(), Whens: []syntax.When{{If: filter, Then: *side}}}
	return &equal
}

// filterJoined applies conditions to the result of the joins so far, or to their inputs where that gives the same rows.
func (b *builder) filterJoined(conditions []*expr.Node) {
	if rest := slices.DeleteFunc(conditions, b.lastJoin.pushDown); len(rest) > 0 {
		b.filter(expr.And(rest...))
	}
}
