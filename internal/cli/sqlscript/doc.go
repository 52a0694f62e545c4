// Package sqlscript reads files of SQL statements, shows errors at their place in a file, and runs
// test files without a server.
//
//	file --Read--> Script --Tests--> Test --Run--> Outcome
//
// A test runs in a sandbox of its own (package sql/local). After each statement, the persistent
// queries process all their input, and the new records of every topic join that topic's queue of
// unchecked records. ASSERT VALUES takes the oldest record from the queue.
package sqlscript
