// Package lease defines the semantics of queues: which records of a partition are unsettled,
// and which consumer holds which of them.
//
// It has two halves, both pure.
//
// [State] is replicated: it is the logged state of a shard's lease sets. A [Set] knows which
// offsets are settled, how often a record was returned, how far deliveries may have gone, and
// which records wait to be dead-lettered. Its memory grows with the records handled out of
// order, never with the backlog: it stores nothing below the first unsettled offset or above
// the last settled record.
//
// [Dispatcher] exists only on the leader: consumers and their credit, active leases, and
// returned records. It decides which consumer gets which record, and produces the commands that
// make its decisions durable. It is discarded when leadership ends. The next leader starts from
// the Set, adopts the leases that are reported to it, and marks as redelivered any other record
// that may have been delivered before.
//
// [Shares] is replicated too. It gives each of Kafka's share groups its own Set in every
// partition that the group reads, with logged locks instead of a Dispatcher.
//
// # Terms
//
// A lease belongs to a session and lives in the leader's memory. A [TimedLease] has no session
// and is logged; it implements SQS's visibility timeout. A record is held while it is neither
// settled nor deliverable. It is being dead-lettered from the decision to dead-letter it until
// it has reached its target. A level is a priority.
package lease
