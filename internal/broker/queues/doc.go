// Package queues delivers the records of queues to consumers, one by one.
//
// Package state/lease decides which record is next and what an outcome (accept, release,
// reject) does. This package has the sessions and consumers and reads the records. A queue's
// dispatcher assigns records to consumers with credit and collects their settlements. Once per
// entry, all dispatchers of a shard log their decisions in one report; deliveries that must be
// durable first are sent when it is applied. A dead-letter transfer goes first to targets in
// other shards, then to the queue's own shard, where the same command settles the record.
//
// In a replicated shard, clients' queue operations are forwarded to the leader (operations.go,
// forwarder.go), which keeps proxy sessions for them (proxy.go). A new leader collects the
// leases that clients hold before it delivers (failover.go). A queue with message groups or a
// single active consumer is called strict: its records must never have two owners, even across
// a leader change.
//
// All this state is owned by the shard's loop, and uses the shard only through the interface
// Shard. The methods of Queues, Queue, Session and Consumer may be called from any goroutine.
//
// The package has more than 4,000 lines because reading, assigning, delivering, reporting and
// failover all work on the same state in the same turn of the loop: an interface between them
// would be crossed for every record.
package queues
