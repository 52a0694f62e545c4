// Package expr checks the types of expressions, and evaluates them over vectors.
//
//	syntax.Expr --Check--> Node --Compile--> Program --Eval--> types.Vector
//	              Scope    (stored in plans)          columns, selected rows
//
// Check resolves names through the planner's Scope, selects overloads, makes conversions
// explicit and computes what is constant. A Program evaluates one node at a time for all
// selected rows. CASE, AND, OR and COALESCE narrow the selection for their later operands.
//
// An error belongs to its row: the whole expression is NULL for that row, and the caller
// receives the reason, which contains no value of the row.
package expr

// The functions that are being added:
//
//	Check(e syntax.Expr, scope Scope) (*Node, error)                          the literal NULL has types.NullType
//	CheckCondition(e syntax.Expr, scope Scope, clause string) (*Node, error)  must be BOOLEAN; clause is "WHERE", ...
//	CheckAs(e syntax.Expr, scope Scope, t *types.Type) (*Node, error)         coerced as for INSERT VALUES; scope may be nil
//	Convert(n *Node, t *types.Type) (*Node, error)                            a cast, unless n has the type already
//	Arguments(nodes []*Node) []function.Arg                                   to resolve aggregates and table functions
//	Evaluate(c *function.Context, n *Node) (types.Value, error)               an expression without columns
//	(*Node).Format(columns []string) string                                   text for EXPLAIN
//	Compile(n *Node) (*Program, error)
//	(*Program).Eval(c *function.Context, columns []*types.Vector, rows []int) *types.Vector
//	    rows ascend; the result has the same row numbers, and is valid until the next call; failures go to c.Fail
//	(*Program).Filter(c *function.Context, columns []*types.Vector, rows, dst []int) []int
//	    appends the rows for which the condition is true; dst may be rows[:0]
//
// And in package syntax:
//
//	Parse(text string) (Statement, error), ParseExpr(text string) (Expr, error), ParseType(text string) (*Type, error)
//	Split(script string) []Piece, Piece{Pos, Text, Complete}, (Piece).Parse(variables map[string]string) (Statement, error)
//	Substitute(text string, variables map[string]string) (string, error), Complete(text string) bool
//	Format(n Node) string, ParseDuration(text string) (time.Duration, error)
