package plan

import (
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// In a LEFT JOIN b ON a.id = b.id JOIN c ON b.id = c.id, the second join counts as one on the first one's key, which decides
// the columns that select the result's key. But b.id is NULL in a padded row, so that row must not find a partner.

// matchPaddedWithNothing makes sure of that for a join on the left side's key, and leaves the result's key as it is. It
// follows keyAfterJoin. compared is the left side of ON, and before the key that it stands for.
func (b *builder) matchPaddedWithNothing(op *joinOp, before key, compared form) {
	p, n := b.p, compared.node
	switch {
	case !before.padded || n.Op == expr.OpColumn && n.Index == before.id:
		return
	case b.table && op.LeftOuter && op.RightOuter: // two unmatched rows would have the same key
		p.warn("The full join compares the key of the earlier join in place of " + syntax.Format(compared.written) + ", so a row finds " +
			"its partner even where that is NULL. To match nothing there, write the equality twice, with AND; ROWKEY is then a STRING.")
		return
	case !p.mayUseLatest() || p.continued != nil && !p.continued.ChecksPadding:
		return
	}
	p.usesLatest, p.checksPadding = true, true
	if !op.LeftOuter {
		isNull := &expr.Node{Op: expr.OpIsNull, Type: types.BooleanType, Args: []*expr.Node{n}}
		op.leftWhere = append(op.leftWhere, &expr.Node{Op: expr.OpNot, Type: types.BooleanType, Args: []*expr.Node{isNull}})
		return
	}
	id := op.left.define(p, syntax.Format(compared.written), n, false)
	if op.Kind != StreamStream {
		op.leftCompared, op.rightCompared = []int{id}, []int{op.rightKeys[0]}
	} else {
		op.leftKeys[0] = id
		if !op.RightOuter {
			op.keys[0] = id // the result's key passes the join as an ordinary column
		}
	}
}
