// Package expr checks the types of expressions, and evaluates them over vectors.
//
//	syntax.Expr --Check--> Node --Compile--> Program --Eval--> types.Vector
//	              Scope    (stored in plans)          columns, selected rows
//
// Check resolves names through the planner's Scope, selects overloads, makes conversions
// explicit and computes what is constant. A Program evaluates one node at a time for all
// selected rows. CASE, AND, OR and COALESCE narrow the selection for their later operands.
// A lambda's body runs over vectors too, whose rows are the elements of one array or map.
//
// An error belongs to its row: the whole expression is NULL for that row, and the caller
// receives the reason, which contains no value of the row. Two rules follow ksqlDB:
//   - If an operand of COALESCE, IFNULL or a constructor such as STRUCT(...) fails, the error
//     is reported, but only that operand is NULL.
//   - Inside a lambda, arithmetic on NULL is an error. Elsewhere its result is NULL.
//
// With a PostgresScope, Check also compares the expression with PostgreSQL: see Postgres.
package expr
