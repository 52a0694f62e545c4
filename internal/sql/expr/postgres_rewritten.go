package expr

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// PostgreSQL's own spellings are rewritten into standard operations that give its results, with any semantics. This
// file adds what only the origins of their operands can tell.

// asRewritten checks the operations that stand for such a spelling, without comparing each with PostgreSQL.
func (c *checker) asRewritten(check func() *Node) *Node {
	pg := c.pg
	defer func() { c.pg = pg }()
	c.pg = nil
	return check()
}

// postgresFunction checks a call of a function with function.Function.Rewritten.
func (c *checker) postgresFunction(e *syntax.Call, args []*Node) *Node {
	origin := Origin("")
	switch {
	case c.pg == nil:
	case len(args) == 1 && args[0].isText():
		args[0] = c.unpad(e, args[0])
		c.pg.ComputesWith(args[0])
		if (e.Name == "LOWER" || e.Name == "UPPER") && c.hasOnlyASCIILetters() {
			return c.resolve(e, &Node{Op: OpCall, Name: e.Name, Args: args, Postgres: true})
		}
	case len(args) == 2:
		field := strings.ToLower(string(args[0].Bytes))
		hasFraction := e.Name != "DATE_TRUNC" && (field == "second" || field == "epoch")
		if hasFraction || args[1].Origin != Micros {
			c.pg.ComputesWith(args[1])
		}
		if hasFraction && e.Name == "EXTRACT" && args[1].Type.Kind == types.Date {
			origin = Unscaled
		}
	}
	return withOrigin(c.asRewritten(func() *Node { return c.rewrittenCall(e, args) }), origin)
}

// hasOnlyASCIILetters reports whether a change of case must leave all other letters alone.
func (c *checker) hasOnlyASCIILetters() bool {
	if c.pg != nil && c.pg.Collation == OtherCollation {
		c.pg.Remains(function.LocaleCase)
	}
	return c.pg != nil && c.pg.Collation == ASCII && c.pg.Removes(function.LetterCase)
}

// lowerCase returns an operand of ILIKE in lower case.
func (c *checker) lowerCase(at syntax.Node, n *Node) *Node {
	c.pg.ComputesWith(n)
	if c.hasOnlyASCIILetters() {
		return c.resolve(at, &Node{Op: OpCall, Name: "LOWER", Args: []*Node{n}, Postgres: true})
	}
	return c.asRewritten(func() *Node { return c.call(at, "LCASE", n) })
}
