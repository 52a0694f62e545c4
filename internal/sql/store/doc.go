// Package store holds the state of a query's task: the rows of a table, the accumulators of its
// groups, the rows that wait for a join partner.
//
//	operators ── Get, Put, Delete ──▶ State ── Commit ──▶ changelog (replicated; the truth)
//	                                    ▲                     │ Apply, on leaders and followers
//	                                    └── evicted keys ── Copy, in the node's Database
//
// A [State] is a set of hash tables over chunks of bytes, which the garbage collector need not
// scan. Operators use it through a [Space], [Buckets] or [Sets]. Each commit yields the keys that
// changed as records for the changelog.
//
// A [Copy] is fed from the committed changelog, and never from the State, so it cannot hold a
// change that is later lost. It lives in the node's local store, a [Database]. The State relies
// on one rule: if a key is not in memory, the Copy has its current value. So an entry is evicted,
// and a deleted key forgotten, only after the Copy has passed the commit that last changed it.
//
// The local store is a cache. After any error that wraps [ErrLost], the caller closes the State
// and the Copy and opens them again, which rebuilds the Copy from the changelog.
//
// The owner of a task does this:
//
//	c := OpenCopy(db, id, memory, log, now)      followers too
//	c.Apply, c.Advance, c.Flush if c.Due         followers too; for as long as the task exists
//	s := Open(memory, c)                         once c has flushed the whole changelog
//	loop: run operators, s.Maintain; s.Commit, append the records, s.Durable
//
// A query that a client waits for uses [New], and only calls Maintain.
//
// The package reads no clock and starts no goroutine. The formats are in docs/format/sql-state.md.
package store
