package expr

import (
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

const distinctFrom = "IS DISTINCT FROM"

// side is an operand of a comparison, as it was written and as it was checked.
type side struct {
	syntax.Expr
	node *Node
}

func (c *checker) binary(e *syntax.Binary) *Node {
	left, right := side{e.Left, c.check(e.Left)}, side{e.Right, c.check(e.Right)}
	switch e.Op {
	case "+", "-", "*", "/", "%", "||":
		return c.call(e, e.Op, left.node, right.node)
	case "IS NOT DISTINCT FROM":
		return c.negateIf(true, c.compare(e, distinctFrom, left, right))
	}
	return c.compare(e, e.Op, left, right)
}

func (c *checker) between(e *syntax.Between) *Node {
	return c.share(c.check(e.X), func(x *Node) *Node {
		return c.node(OpAnd, types.BooleanType,
			c.compare(e, ">=", side{e.X, x}, side{e.Low, c.check(e.Low)}),
			c.compare(e, "<=", side{e.X, x}, side{e.High, c.check(e.High)}))
	})
}

func (c *checker) compare(at syntax.Node, op string, left, right side) *Node {
	if op != distinctFrom && (left.node.Type.Kind == types.Null || right.node.Type.Kind == types.Null) {
		fail(at, "a comparison with NULL is never true; write IS NULL or IS NOT NULL")
	}
	a, b := c.comparedWith(left, right), c.comparedWith(right, left)
	if a.Type.Nested() && op != "=" && op != "<>" && op != distinctFrom {
		fail(at, "values of type %s have no order; compare them with = or <>", a.Type)
	}
	return c.call(at, op, a, b)
}

// comparedWith converts s to a time if it is compared with one.
func (c *checker) comparedWith(s, other side) *Node {
	n, t := s.node, other.node.Type
	switch {
	case n.isStringLiteral() && t.Kind == types.BigInt && isTimeColumn(other.Expr):
		return Constant(c.coerce(s, n, types.TimestampType).Value(), types.BigIntType)
	case n.Type.Kind == types.String && isTime(t), n.Type.Kind == types.Date && t.Kind == types.Timestamp:
		return c.coerce(s, n, t)
	}
	return n
}

// isTimeColumn reports whether e is a pseudo-column that holds a time as a BIGINT.
func isTimeColumn(e syntax.Expr) bool {
	ref, ok := e.(*syntax.Column)
	return ok && (ref.Name == "ROWTIME" || ref.Name == "WINDOWSTART" || ref.Name == "WINDOWEND")
}
