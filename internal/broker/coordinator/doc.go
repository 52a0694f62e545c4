// Package coordinator is the coordinator of consumer groups and of transactions.
//
// Packages state/group and state/txn interpret the commands. This package holds waiting
// requests and the members' sessions, which live in the leader's memory, and sends
// transaction decisions to partitions and groups. Each shard has one component for
// groups and one for transactions.
package coordinator
