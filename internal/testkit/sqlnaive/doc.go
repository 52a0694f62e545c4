// Package sqlnaive finds wrong results of the SQL engine. It generates random queries with their
// data, and computes their results with an interpreter that is slow but plainly right.
//
//	Generate(seed) --> Case --Setup, Query, Inputs--> the engine --sink's records--> Case.Check
//	                     \------> the interpreter ------rows-------------------------^
//
// The simulator checks its own queries and data with [Interpret].
//
// The interpreter shares only the parser with the engine. It walks the syntax tree once for each row,
// holds all rows in slices, and has no batches, stages, state or watermarks. It knows the part of the
// language that the generator writes, and panics at anything else.
//
// A case has one right result, however its partitions interleave: no row is late, and aggregates
// whose result depends on the order are used only where that order is promised.
package sqlnaive
