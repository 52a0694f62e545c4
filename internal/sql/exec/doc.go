// Package exec runs one stage of a plan as a [Task].
//
// A task is passive and pure: it has no goroutine, clock or source of randomness of its own, and
// reaches its inputs and outputs only through an [Env]. Package task runs it on the job runtime,
// and package local in one process.
//
//	source partition --> decode ----+                              +--> sink      records
//	                                +--> filter, project, explode -+--> exchange  binary rows, marks
//	inboxes --> merge --> operator -+                              +--> client    values
//	                      (state)
//
// Rows travel in batches of column vectors. A stage has at most one operator with state, which
// comes first, so that a step can end between any two input rows and the position of a commit is
// only an offset for each input and a few numbers.
//
// # Time
//
// A sender's stream time is the highest timestamp that it has sent. Each row of an exchange carries
// it, and progress marks carry it to the receivers that get no rows. A receiver's watermark is the
// lowest stream time of the senders that are not idle, or the highest if all are. An idle sender holds
// it at the present, or at its own stream time if that is later. It never goes back.
//
// A source whose topic other queries write is chained: it takes its stream time from those writers
// (see [Rounds]), and its receivers confirm its idleness with barriers.
//
// # Determinism
//
// What a task emits for a given order of input rows does not depend on the size of batches or on
// where commits fall, except that a sink merges a table's changes to one key within a commit.
// An aggregation may skip the results that would be merged away, and so does not count their errors.
//
// The bytes of rows, marks and positions are specified in docs/format/sql-exchange.md.
package exec
