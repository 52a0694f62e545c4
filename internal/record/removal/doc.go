// Package removal accounts for the messages that have left a partition, a queue or a share group (ADR 77):
//
//	queue, share group:  received   = held     + acknowledged + removed
//	topic, stream:       end offset = retained +                removed
//
// A [Ledger] is a part of the replicated state. It counts removals by [Reason], and keeps the latest
// ones in a [History]. Acknowledgements are the remainder of the equation, so they never write to it.
// An [Account] is a copy of a ledger together with the other terms, for readers.
//
// The package is pure, and nothing in it is safe for concurrent use.
package removal
