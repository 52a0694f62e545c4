// Package redis is Redis' protocol over the broker, for its streams: it translates and
// owns neither storage nor delivery logic.
//
// # Where things are
//
// The table in commands.go lists every command with its arity, the permission that it
// asks for and its handler; docs/protocol/redis.md is generated from it. One file per
// command or family, named with Redis' word for it, says what it does and what is
// missing. Bytes are the business of the sub-package resp. conn.go is the only file that
// knows a socket.
//
// # The way of a command
//
// A connection is one goroutine. It runs every command that its buffer holds before it
// reads again. What must be committed is handed to the broker without waiting, entries for
// the same stream as one batch, and leaves a gap among the answers (answers.go). When the
// buffer is used up, or a command looks at what those before it have written, the goroutine
// waits once for all of them, and the gaps are filled: one commit serves the whole
// pipeline, and those of other connections.
//
// Within MULTI the writes to one shard are gathered into one proposal (multi.go). In a
// cluster a read first waits until this node has caught up (fresh.go).
//
// A command that blocks is tried, waits until one of its streams has changed, and is tried
// again (block.go).
//
// # What a key is
//
// A key is a stream as AMQP declares one: a topic that is no queue. The fields of an entry
// become key, value and headers of a record (fields.go), its id is the record's entry id.
package redis
