// Package job is the pure state of jobs: long-running work, such as a SQL query, whose input
// position, state changes and output are committed together (ADR 45). It has two state machines:
//
//   - Catalog, in the metadata group, holds the definitions. A job is a list of tasks, and each
//     task has a home shard.
//   - Tasks, in each data shard, holds the progress of the tasks that are at home there.
//
// A Commit is applied in the task's home shard, whole or not at all:
//
//	          home shard                                   any shard
//	source ──► task ──► Commit ─┬─► changelog
//	inbox  ──►                  ├─► target in this shard
//	                            └─► outbox ── Deliver ──► topic, queue or inbox
//	                                   ▲                        │
//	                                   └───────── Trim ◄────────┘ the next offset that it expects
//
// Changelogs, outboxes and inboxes are hidden partitions. A task has one outbox for each target,
// so the outbox's offsets number the records for that target. The target's shard keeps the next
// offset that it expects from each outbox (a receipt) and appends nothing else, so a repeated
// Deliver has no effect.
//
// Neither state machine is safe for concurrent use. A *Job, a *Snapshot and a *Progress are
// immutable and may be passed to any goroutine. The formats are in docs/format/job.md.
package job
