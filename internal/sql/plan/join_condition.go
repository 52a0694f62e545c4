package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// equalities is a join's ON: left[i] = right[i]. left has the expressions over the earlier inputs, and right those
// over the new one.
type equalities struct{ left, right []form }

// split returns the equalities at some positions, in that order, and the others.
func (e equalities) split(positions []int) (chosen, others equalities) {
	for _, i := range positions {
		chosen.left, chosen.right = append(chosen.left, e.left[i]), append(chosen.right, e.right[i])
	}
	for i := range e.left {
		if !slices.Contains(positions, i) {
			others.left, others.right = append(others.left, e.left[i]), append(others.right, e.right[i])
		}
	}
	return chosen, others
}

// conjuncts returns the conditions that e joins with AND, or else e itself.
func conjuncts(e syntax.Expr) (all []syntax.Expr) {
	and, _ := e.(*syntax.Logical)
	if and == nil || and.Op != "AND" {
		return []syntax.Expr{e}
	}
	for _, operand := range and.Operands {
		all = append(all, conjuncts(operand)...)
	}
	return all
}

// joinCondition checks the result of onEqualities. An INT needs no cast to be compared with a BIGINT, since both have the same encoding.
func (b *builder) joinCondition(j *syntax.Join, op *joinOp) (on equalities, err error) {
	list := conjuncts(j.On)
	if len(list) > maxKeys {
		return on, syntax.Errorf(j.On, "ON can have at most %d equalities", maxKeys)
	}
	for _, e := range list {
		l, r, err := b.equality(e, op)
		if err == nil && !l.node.Type.Equal(r.node.Type) {
			b.p.mixesIntegers, err = true, b.useLatestJoin(e, "a join of INT with BIGINT")
		}
		if err != nil {
			return on, err
		}
		on.left, on.right = append(on.left, l), append(on.right, r)
	}
	if len(list) > 1 {
		err = b.useLatestJoin(j.On, "a join on several equalities")
	}
	return on, err
}

// equality returns the two sides of one equality of ON: that of the earlier inputs, and that of the new one.
func (b *builder) equality(e syntax.Expr, op *joinOp) (l, r form, err error) {
	equal, err := b.orientedEquality(e, op)
	if err != nil {
		return l, r, err
	}
	nodes, err := b.scope.in("ON").checkAll(syntax.Operands(equal))
	if err != nil {
		return l, r, err
	}
	l, r = form{node: nodes[0], written: equal.Left}, form{node: nodes[1], written: equal.Right}
	if !l.node.Type.Equal(r.node.Type) && (!isInteger(l.node.Type) || !isInteger(r.node.Type)) {
		return l, r, syntax.Errorf(equal, "the sides of ON must have the same type, but %s is %s and %s is %s: CAST one of them",
			syntax.Format(l.written), l.node.Type, syntax.Format(r.written), r.node.Type)
	}
	b.p.pg.Equates(l.node, r.node)
	return l, r, checkKeyType(l)
}

// useLatestJoin is useLatest for a form of join.
func (b *builder) useLatestJoin(at syntax.Node, what string) error {
	b.strictKeys = true
	return b.p.useLatest(at, what)
}

// isKey reports whether a join may take a key column in place of an expression. ksqlDB does that even with a column that
// an outer join has left NULL: see matchPaddedWithNothing. A query that is not ksqlDB's does not.
func (b *builder) isKey(k key, n *expr.Node) bool {
	if b.strictKeys && k.padded {
		return n.Op == expr.OpColumn && n.Index == k.id
	}
	return k.is(n)
}

// findKeys returns, for each key in turn, the position of another of the forms that has its value. It ends at
// the first key that has none.
func findKeys(keys []key, forms []form, is func(key, *expr.Node) bool) (positions []int) {
	for _, k := range keys {
		i := 0
		for i < len(forms) && (slices.Contains(positions, i) || !is(k, forms[i].node)) {
			i++
		}
		if i == len(forms) {
			break
		}
		positions = append(positions, i)
	}
	return positions
}

// areKeys reports whether the forms are the keys, in any order, and returns the position of each key among them.
func (b *builder) areKeys(keys []key, forms []form) (positions []int, ok bool) {
	positions = findKeys(keys, forms, b.isKey)
	return positions, len(positions) == len(keys) && len(keys) == len(forms)
}

// joinColumns returns the ids of columns with the values of the forms. It takes them from keys where it can,
// because a delete has those, and otherwise defines them in side. allKeys reports that it has defined none.
func (b *builder) joinColumns(side *computeOp, keys []key, forms []form) (ids []int, allKeys bool) {
	allKeys = true
	for _, f := range forms {
		if i := slices.IndexFunc(keys, func(k key) bool { return b.isKey(k, f.node) }); i >= 0 {
			ids = append(ids, keys[i].id)
		} else {
			ids, allKeys = append(ids, side.define(b.p, syntax.Format(f.written), f.node, true)), false
		}
	}
	return ids, allKeys
}
