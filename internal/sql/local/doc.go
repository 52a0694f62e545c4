// Package local runs whole plans in one process.
//
// A [Query] is a query that a client waits for. It runs all tasks of its plan, with their inboxes in
// memory, and reads the sources through [Topics]:
//
//	Topics --> source tasks --inboxes--> tasks with state --> Options.Send
//
// A [Sandbox] has streams, tables, topics, schemas and persistent queries of its own, all in memory.
// It executes statements as a server does, for `polylog sql test` and for the project's tests. Its
// tasks commit, and can be made to crash and continue from their last commit.
//
// Both are passive: they work only during a call, and are told the time.
package local
