// Package redisstream is the state that Redis' streams add to a log: consumer groups, the
// messages that idempotent producers have sent, and a time to live.
//
// A group has a position, after which nothing was delivered yet, and loans: the entries
// that were delivered and not acknowledged (Redis: the pending entries list). All of it is
// replicated: a delivery is a command, and the consumer is answered once that is committed.
// So after a crash no consumer holds an entry that the group does not know of.
//
// Deleting and trimming are decided here too, because both may depend on what the groups
// still need. The package sees no records, only the offsets of a [Log].
package redisstream
