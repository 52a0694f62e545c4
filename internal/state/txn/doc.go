// Package txn is the state machine of Kafka's transaction coordinator (KIP-98, with the
// producer epochs of KIP-890).
//
// It is pure: a [State] takes a [Command] and the log time and answers with a [Reply] and with
// [Effects]. It lives in the shard that the transactional id's slot maps to.
//
// # Two phases
//
// A transaction is Ongoing once the first partition or group is added to it. An [End], a
// timeout or a new incarnation of the producer decides it: it is then PrepareCommit or
// PrepareAbort, and no crash can change that outcome. The shard's leader resends the decision
// to the transaction's partitions and groups until all have applied it, and then proposes
// [Complete]. The decision carries the transaction's number, so a duplicate or late decision
// changes nothing.
//
// # Epochs
//
// A request with an older epoch is fenced. A KIP-890 client (transaction version 2) gets a new
// epoch with every transaction; the decision carries that epoch to the partitions, so that no
// write of the old transaction can follow. An abort by the coordinator, after a timeout or a
// producer restart, always bumps the epoch.
//
// # Recoveries
//
// After a shard has gone back in time, [Recovered] aborts the transactions that may have lost a part
// there. [State.Outcomes] tells the other shards which of their open transactions still have a
// coordinator, and [Swept] records that a shard has ended the rest.
package txn
