package expr

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// node returns an operation, or its value if all operands are constant.
func (c *checker) node(op Op, t *types.Type, args ...*Node) *Node {
	n := &Node{Op: op, Type: t, Args: c.foldEach(args)}
	if c.pg != nil {
		return c.postgresNode(n)
	}
	return c.compute(n)
}

// fold computes a constructor of constants. Constructors stay apart until they are used,
// because the literals in them may still have to take another type.
func (c *checker) fold(n *Node) *Node {
	if n.Op != OpBuild {
		return n
	}
	return c.node(OpBuild, n.Type, n.Args...)
}

func (c *checker) foldEach(nodes []*Node) []*Node {
	folded := make([]*Node, len(nodes))
	for i, n := range nodes {
		folded[i] = c.fold(n)
	}
	return folded
}

// compute returns the value of n if all its operands are constant, and otherwise n. An operation
// that fails stays too: it fails for the rows that reach it.
func (c *checker) compute(n *Node) *Node {
	if c.arena.Size() > maxFoldedBytes || slices.ContainsFunc(n.Args, func(arg *Node) bool { return arg.Op != OpConstant }) {
		return n
	}
	left := maxLambdaSteps - c.foldedSteps
	v, err := Evaluate(&function.Context{Arena: &c.arena, Steps: &left}, n)
	c.foldedSteps = maxLambdaSteps - left
	if err != nil || left <= 0 || len(v.Bytes) > maxFoldedBytes {
		return n
	}
	return Constant(v, n.Type)
}
