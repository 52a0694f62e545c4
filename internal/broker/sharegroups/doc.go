// Package sharegroups runs the partition side of Kafka's share groups (KIP-932) on
// lease.Shares. A share is the state of one group in one partition. Members and assignments are
// in package coordinator.
//
// A fetch reads first and acquires afterwards. On its own goroutine it chooses available
// records, reads them, reserves them so that the next fetch chooses others, and proposes one
// command with them and the member's acknowledgements. The records are delivered when that is
// committed. Fetches of many members share commits, and the shard's loop reads nothing.
//
// Members that find nothing wait in a list for each share. One of them is woken at a time, and
// wakes the next if records are left.
//
// Mutexes are taken in this order: Session.mu, handle.reading, component.mu, the partition's
// list of waiters, waitList.mu. Nothing is proposed under component.mu, since a refusal calls
// back at once. ADR 28 gives the reasons for the design.
package sharegroups
