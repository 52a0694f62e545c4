// Package function holds SQL's operators, casts, and scalar, table and aggregate functions.
//
// One table, built on first use, lists every function with its signatures. It drives type
// checking, DESCRIBE FUNCTION, completion and the manual.
//
//	name + []Arg ── Resolve ───────────▶ Scalar     Run over vectors, Call for one row
//	             ── ResolveTable ──────▶ Scalar     returns an ARRAY: one element per output row
//	             ── ResolveAggregate ──▶ Aggregate  Add, Merge, Value over a state of bytes
//	             ── ResolveOverTable ──▶ Aggregate  Add, Retract, Value; a function of the present rows
//	from, to ────── Cast ──────────────▶ Scalar
//
// Operators are resolved like functions, by their symbol. A resolved function converts its own
// arguments, so the caller passes values of the types that it named. It keeps scratch memory and
// compiled patterns, and is not safe for concurrent use: each task resolves its own.
//
// Results are standard SQL's, unless Context.Legacy asks for those that a stored plan has always had.
// Where PostgreSQL has others, a function has a variant: see PostgresRule.
//
// Errors of resolving have no position; the caller adds it. Errors of running never quote a value.
package function
