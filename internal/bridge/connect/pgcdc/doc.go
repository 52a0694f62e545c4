// Package pgcdc is the source connector that captures changes in PostgreSQL, with Debezium's settings
// and events (ADR 60). Each change is written once.
//
//	check the server ─► publish the tables ─► create or check the slot ─► snapshot ─► stream ─┐
//	        ▲                                                                                 │
//	        └────────────────────────── a table is new, or has had a gap ◄────────────────────┘
//
// The position, which is committed together with the records, holds:
//
//   - the LSN before which every transaction is done, and a count of the changes that are done of the
//     transaction after it. The LSNs of changes cannot serve: they go backwards between transactions,
//     and the rows of a COPY share one;
//   - the tables as the catalog last showed them, which reveals gaps in their streams (tracking.go), and the
//     last key of the table that is being read;
//   - the database's timeline and the last transaction, which show whether a failover (timeline.go) or a rollback
//     (landmark.go) has lost changes that were emitted;
//   - what the topics are known to lack, until a user acknowledges it.
//
// PostgreSQL is told only that LSN, and only once it is committed here. So the slot is never ahead of
// the position unless someone else has moved it, and then the task fails. The slot is also the fence:
// it has one reader, and a task ends the session of its predecessor.
//
// The position belongs to one system identifier. It moves to another only if a user says that pg_upgrade has
// caused the change, and nothing in the database contradicts that (upgrade.go).
//
// For each captured SQL table the task also writes a feed, which has snapshots of its own (feeds.go, ADR 93).
//
// The logic reaches PostgreSQL only through Database, which the simulator fakes.
package pgcdc
