// Package redisstream holds the state that Redis Streams add to a log: consumer groups, the
// messages that idempotent producers have sent, and a time to live.
//
// A group has a position, after which nothing has been delivered yet, and pending entries:
// those delivered but not acknowledged. All of it is replicated: a delivery is a command, and
// the consumer gets its reply once the command is committed. So after a crash no consumer holds
// an entry that the group does not know of.
//
// Deleting and trimming are decided here too, because both may depend on which entries the
// groups still need. The package sees no records, only the offsets of a [Log].
package redisstream
