// Package wal is the write-ahead log of one node: a sequence of fixed-size files that every
// Raft group of the node shares, so that one fdatasync serves them all (docs/format/wal.md
// shows the layout, ADR 2 has the reasons).
//
// Append queues a batch; Flush writes the queue and syncs once. Batches that arrive during a
// flush wait for the next, except that the writes of a backlog overlap on a slow disk (overlap.go).
// Only those writes have goroutines, and there is no timer: Run is a thin driver around
// Flush and Fill, which a simulator calls directly. Free returns an unneeded file to a pool, to
// be overwritten later.
package wal
