// Package intents makes a transaction over several shards all or nothing, by rolling it forward (ADR 29).
//
// A protocol numbers the transaction's writes, and commits them through a Transaction. The first commit stores the
// intent: the other writes, in a form that only the protocol reads. From then on the transaction is finished whatever
// fails. Its own node does that if it can, also after a restart. If that node is absent, the leader of a shard with
// one of its records does:
//
//	take the transaction over in its home shard, with a new epoch
//	fence all other shards, which return the steps that they have committed
//	confirm the epoch in the home shard, which returns the intent
//	let the protocol's Finisher run the remaining steps
//	clear the records, first in the home shard
//
// # Guarantees
//
//   - A step is committed at most once, even if a frozen sender resumes, or several nodes finish at the same time.
//   - After its first commit, each step is committed or refused once every shard has a leader and room.
//   - Locks are not part of this package. AwaitNode and Transaction.Abandon say when those of a transaction may end.
package intents
