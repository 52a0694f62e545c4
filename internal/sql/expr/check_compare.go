package expr

import (
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// side is an operand of a comparison, as it was written and as it was checked.
type side struct {
	syntax.Expr
	node *Node
}

func (c *checker) binary(e *syntax.Binary) *Node {
	if n := c.intervalSum(e); n != nil {
		return n
	}
	left, right := side{e.Left, c.check(e.Left)}, side{e.Right, c.check(e.Right)}
	switch e.Op {
	case "+", "-", "*", "/", "%", "||":
		return c.call(e, e.Op, left.node, right.node)
	case "IS NOT DISTINCT FROM":
		return c.negateIf(true, c.compare(e, "IS DISTINCT FROM", left, right))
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
	return c.call(at, op, c.comparedWith(left, right), c.comparedWith(right, left))
}

// comparedWith reads a string literal as a time if it is compared with one.
func (c *checker) comparedWith(s, other side) *Node {
	n, t := s.node, other.node.Type
	switch {
	case n.isStringLiteral() && t.Kind == types.BigInt && isTimeColumn(other.Expr):
		return Constant(c.coerce(s, n, types.TimestampType).Value(), types.BigIntType)
	case n.isStringLiteral() && isTime(t):
		return c.coerce(s, n, t)
	}
	return n
}

// isTimeColumn reports whether e is a pseudo-column that holds a time as a BIGINT.
func isTimeColumn(e syntax.Expr) bool {
	ref, ok := e.(*syntax.Column)
	return ok && (ref.Name == "ROWTIME" || ref.Name == "WINDOWSTART" || ref.Name == "WINDOWEND")
}
