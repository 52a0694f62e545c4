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
