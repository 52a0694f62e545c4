package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// symmetricOp is a join of the kind Symmetric. Its joinOp.keys are new columns, which only a Resolve step reads.
type symmetricOp struct {
	*joinOp
	// leftOwn and rightOwn are the tables' own keys, and resultKey is one of them, or both.
	leftOwn, rightOwn, resultKey []int
	// leftFixed and rightFixed mean that a side is joined on columns of its own key, so that its rows stay in one task.
	leftFixed, rightFixed bool
	// moves means that a key of the result can go from one task to another.
	moves bool
}

// joinSymmetric joins two tables on any expressions. The result has the key of one table if each of its rows
// has at most one partner, and no row of the other table is kept without one. Otherwise it has both keys.
func (b *builder) joinSymmetric(j *syntax.Join, op *joinOp, right *input, on equalities) error {
	p := b.p
	if explodes(b.op) || explodes(right.op) {
		return syntax.Errorf(j, "a table function gives several rows for one key of a table, which a join cannot tell apart: call it after the join")
	}
	if err := b.useLatestJoin(j, "this join of tables"); err != nil {
		return err
	}
	s := &symmetricOp{joinOp: op}
	op.leftKeys, s.leftFixed = b.joinColumns(op.left, b.keys, on.left)
	op.rightKeys, s.rightFixed = b.joinColumns(op.right, right.keys, on.right)
	for i, id := range op.leftKeys {
		op.keys = append(op.keys, p.newColumn(p.columns[id].Name, function.CommonType(p.columns[id].Type, on.right[i].node.Type), true))
	}
	rightRow := flow{keys: slices.Clone(right.keys)}
	if op.LeftOuter && op.RightOuter { // tells an unmatched left row from an unmatched right one if both keys are NULL
		rightRow.keys = append(rightRow.keys, key{
			id: op.right.define(p, "has right row", expr.Constant(types.BoolValue(true), types.BooleanType), true),
		})
	}
	s.leftOwn, s.rightOwn = b.keyIDs(), rightRow.keyIDs()
	switch {
	case !op.RightOuter && includeKeys(on.right, right.keys):
		s.moves = !s.leftFixed
	case !op.LeftOuter && includeKeys(on.left, b.keys):
		b.keys, b.paddedKey, s.moves = rightRow.keys, false, !s.rightFixed
	default:
		b.keys, b.paddedKey, op.BothKeys = slices.Concat(b.keys, rightRow.keys), b.paddedKey || op.LeftOuter || op.RightOuter, true
		s.moves = !s.leftFixed && (op.LeftOuter || !s.rightFixed) || !s.rightFixed && op.RightOuter
	}
	s.resultKey, b.op = b.keyIDs(), s
	return nil
}

// includeKeys reports whether at most one row of a table can have given values of the forms, unless those have a NULL.
func includeKeys(forms []form, keys []key) bool {
	return len(findKeys(keys, forms, key.is)) == len(keys)
}

// explodes reports whether a table's key has stopped being unique, which a query over history allows.
func explodes(table operator) bool {
	switch op := table.(type) {
	case *computeOp:
		return explodes(op.input)
	case *filterOp:
		return explodes(op.input)
	case *rankOp:
		return op.order == nil && explodes(op.input)
	}
	_, found := table.(*explodeOp)
	return found
}

func (s *symmetricOp) lower(p *planner, need []int, previous bool) *pipe {
	left, right := slices.Clone(s.leftOwn), slices.Clone(s.rightOwn)
	for _, id := range without(need, slices.Concat(left, right)) {
		if s.isRight(id) {
			right = append(right, id)
		} else {
			left = append(left, id)
		}
	}
	join := s.Join
	join.Keys, join.LeftKeys, join.RightKeys, join.Previous = len(s.keys), len(s.leftOwn), len(s.rightOwn), previous && !s.moves
	send := func(side operator, keys, rest []int, regroup bool) int {
		return side.lower(p, union(keys, rest), regroup).send(slices.Concat(keys, rest), Exchange{Keys: join.Keys, Regroup: regroup})
	}
	inputs := []int{send(s.left, s.leftKeys, left, !s.leftFixed), send(s.right, s.rightKeys, right, !s.rightFixed)}
	l := p.newPipe(&Stage{Join: &join, Inputs: inputs}, slices.Concat(s.keys, left, right))
	if !s.moves {
		return l
	}
	ids := slices.Concat(s.resultKey, s.keys, without(need, s.resultKey))
	l = p.newPipe(&Stage{Inputs: []int{l.send(ids, Exchange{Keys: len(s.resultKey)})}}, ids)
	return l.add(&Step{Resolve: &Resolve{Keys: len(s.resultKey), JoinKeys: join.Keys, Previous: previous}}, ids)
}

// replacePaddedKey follows the last join. It replaces a key in which an outer join leaves NULLs with one STRING named
// ROWKEY: its parts as JSON, with commas between them. Protobuf would write a NULL as zero, and a database's primary
// key cannot have one.
func (b *builder) replacePaddedKey() {
	if !b.paddedKey {
		return
	}
	call := func(name string, args ...*expr.Node) *expr.Node {
		return &expr.Node{Op: expr.OpCall, Type: types.StringType, Name: name, Args: args}
	}
	args := []*expr.Node{expr.Constant(types.Value{Bytes: []byte(",")}, types.StringType)}
	for _, id := range b.keyIDs() {
		args = append(args, call("TO_JSON_STRING", b.p.ref(id)))
	}
	compute := newCompute(b.op)
	c := named{name: b.scope.namer().unused("ROWKEY", "ROWKEY"), id: compute.define(b.p, "ROWKEY", call("CONCAT_WS", args...), true)}
	b.op, b.scope.own, b.keys = compute, []named{c}, []key{{id: c.id, forms: []form{b.p.columnForm("", c)}}}
}
