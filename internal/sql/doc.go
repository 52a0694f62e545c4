// Package sql is the engine of streaming SQL: it executes statements for a principal, against the
// broker of one node. It knows no HTTP; the REST API, the command line and the console are its front ends.
//
//	script -> Session.Statements -> Statement -+-> Session.Execute -> Result
//	                                           +-> Session.Query   -> Rows      SELECT
//	                                           +-> Session.Print   -> Printer   PRINT
//
// A statement that changes something is planned against one snapshot of the tenant's streams,
// tables and queries, and authorized. It then creates its topics, registers its schemas, and
// stores its stream or table together with its job in one command. If another statement came
// first, that command is refused, and the statement is planned again.
//
// A persistent query is a job (package task). A query that a client waits for runs on the client's
// goroutine (package local), reads this node's replicas, and ends with its context.
//
// Methods that take a context block, and return an *[Error].
package sql
