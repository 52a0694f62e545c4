// Package intent is the state with which a data shard lets a transaction over several shards be finished after a
// failure (ADR 29).
//
// A transaction is a list of numbered steps. Its first commit also stores its intent, which describes the other steps,
// in what is then its home shard. Every commit leaves a record of its steps in its own shard:
//
//	home shard    steps 0, 1    the intent: steps 2, 3, 4
//	shard 5       step 2
//	shard 9                                      ◀── steps 3 and 4 were not committed
//
// A finisher takes the transaction over with a new epoch, and fences every shard with it. The records then say which
// steps remain, and no earlier sender can commit another one. docs/format/intent.md has the encodings.
//
// # Guarantees
//
//   - A shard accepts steps only in the epoch of its record. Without a record, it accepts only the first sender's.
//   - Clearing a record that was taken over raises a floor, so that sender stays fenced.
package intent
