// Package keylocks isolates Redis transactions with locks on keys, on all nodes of a cluster (ADR 29).
// The locks exist only in memory.
//
// Each node has its own table. A single command takes a shared lock in its node's table, which costs no
// message. A transaction takes exclusive locks in the table of every node:
//
//	node 1            node 2 (the transaction's)    node 3
//	  ◀───── lock ───────┤
//	  ├───── granted ───▶│ its own table
//	                     ├──────── lock ───────────────▶
//	                     ◀──────── granted ────────────┤
//	  ◀───── release ────┴──────── release ────────────▶
//
// docs/format/key-locks.md has the messages.
//
// # Guarantees
//
//   - No two requests wait for each other, and none starves, if callers hold no key while they wait. A request joins
//     the queues of all its keys at a node in one step, each queue is served in order, and nodes are asked in the
//     order of their ids.
//   - A node that fails blocks no key for longer than the transport takes to notice, and Options.Orphaned then asks for.
//   - Two nodes without a connection do not exclude each other. When they connect, Options.Overlap is called if one
//     has held an exclusive lock and the other any lock meanwhile, unless either has restarted. Until then, each
//     calls Options.Absent about once a second while it uses locks.
package keylocks
