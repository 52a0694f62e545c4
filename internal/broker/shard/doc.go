// Package shard applies a data shard's entries. It assigns offsets to batches, provides the
// handles through which connections append and read, wakes waiting readers, and passes the
// commands of groups, transactions and queues to their components.
//
// A Node holds the state that all shards of a node share. A Shard is the state machine of one
// Raft group; it runs on the loop that drives the group, and so does every Component. A
// Partition is the handle that protocols hold.
//
// # Commands between shards
//
// Commands for another Raft group go through its Proposer: transaction decisions, dead letters,
// definitions, requests for producer ids. The sender keeps pending commands in its own state
// and retries until they are applied; the receiver applies each once.
//
// On a node without a replica, a shard is remote: the leader sends the results of commands
// (remote.go, results.go) and answers queries (query.go, log.go). Replicas come and go while the
// Shard and its clients stay (locality.go, move.go).
//
// Comments use package broker's names for errors.
//
// # Size
//
// The package has more than 4,000 lines because the whole path of a batch is here. Admission,
// forwarding to the leader (proposal_queue.go), encoding, applying and waking readers share one
// reused proposal and the partition's loop-owned state. Splitting them would export that
// mutable state and make the parts import each other. Logic that is off this path belongs in a
// Component or a package under state.
package shard
