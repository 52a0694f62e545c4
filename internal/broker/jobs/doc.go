// Package jobs connects the tasks of jobs (package state/job) to a node's data shards. It applies
// their commands, keeps their hidden partitions, and is the API through which the runtime
// (package bridge/job) claims, commits and delivers. The definitions of jobs are in package
// metadata.
//
// Claim, Commit, Trim and Retire are valid only at the leader of the task's home shard and are
// never forwarded. Deliver and Flush reach their shard wherever it is led.
package jobs
