// Package job runs jobs: long-running work, such as a persistent SQL query, that reads logs and
// writes each result exactly once (ADR 45). It knows nothing about the work itself, which a Kind
// supplies. Package state/job has the definitions and the commands.
//
// The leader of a task's home shard runs the task:
//
//	Claim ─► Kind.Open ─► Step ─► Step ─► Checkpoint ─► Step ─► Committed ─► Step ─► Checkpoint …
//	  ▲                                        └───── in flight ─────┘
//	  └── Close ◄── a commit failed, the leader changed, or the definition changed
//
// A task reads its Inputs and adds records to its Outputs and its Changelog. The runtime commits
// the inputs' offsets and all those records as one log entry, while the task gathers the next
// commit. After any doubt the task is closed, and a new one is opened from the last commit. So a
// task needs no recovery code and need not be deterministic: its only rule is that whatever it
// has consumed is, at each Checkpoint, reflected in its outputs, changelog or position.
//
// The runtime also forwards each outbox to its target, independently of the others, and whatever
// the job's state.
//
// A node has a runner for a task for as long as it has a voting replica of the task's home shard.
// Sinks may be in any shard. So may sources, but those of the home shard are read fastest (foreign.go).
//
// Tasks are passive. They run in turns on a few workers, which exist only while there is work, and
// on more while clients are idle (borrow.go). All time comes from Options.Clock and, without
// Options.Cores, all concurrency from Options.Go, so the simulator can run the runtime on one goroutine.
package job
