// Package syntax reads and writes SQL text. It knows the grammar, but no stream, column or function.
//
//	script --Split--> statements --Substitute--> text --Parse--> tree --Format--> text
//
// The parser is written by hand: recursive descent for statements, and operator precedence for
// expressions. Unquoted names become upper case, and no later step changes the case of a name.
// It writes out the queries of WITH as subqueries, so later steps know no WITH.
//
// The depth of a tree is bounded (see limits.go), so other packages may recurse over it. A long
// chain of AND or OR is one node with many operands for that reason.
package syntax
