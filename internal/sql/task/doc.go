// Package task is the kind of job that runs a persistent SQL query: each task of the job is an
// exec.Task on the job runtime.
//
//	 stage 0: a task for each        later stages: a task for each shard
//	 partition of a source           that holds a partition of the sink
//
//	partition 0 ─► task ─┬─► inbox ─┐
//	                     │          ├─► task ─► sink
//	partition 1 ─► task ─┴─► inbox ─┘    │ ▲
//	                                     ▼ │ evicted keys
//	                             changelog ─► local store, on the leader and on the followers
//
// [Define] turns a plan into a job, and [Kind] runs it. A commit of the runtime holds a task's input
// offsets, its position, the changes of its state and its output, so each result is written once.
// Only the entries of the processing log are written outside commits.
//
// A query that reads the sink of others asks them for their time, and its barriers wait for them: see [Chain].
//
// The stored form of a job is in docs/format/sql-jobs.md.
package task
