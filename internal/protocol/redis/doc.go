// Package redis serves Redis Streams over the broker. It translates, and owns neither storage
// nor delivery logic.
//
// # Where things are
//
// The table in commands.go lists every command with its arity, permission and handler;
// docs/reference/redis.md is generated from it. Each command or family has a file named after
// it. Package resp does the encoding, and only conn.go, polled.go and pushes.go use the socket.
//
// # The path of a command
//
// A connection is one goroutine. It runs every command in its buffer before it reads again.
// Writes are submitted to the broker without waiting, with entries for the same stream in one
// batch, and each leaves a gap among the replies (answers.go). When the buffer is used up, or a
// command depends on earlier writes, the goroutine waits once for all of them and fills the
// gaps. One commit thus serves the whole pipeline, and the pipelines of other connections.
//
// While a client sends only small XADD, XREADGROUP and XACK commands, its goroutine sleeps. The
// server's poller then runs the same code, and a flusher writes the replies (polled.go).
//
// Within MULTI the writes to one shard are gathered into one proposal (multi.go). A transaction of several
// proposals is admitted as a whole (multi_admit.go), and finished after a failure (multi_steps.go).
// Other clients wait for its keys (key_locks.go), and it does not remove what those that cannot wait have
// written since it read (multi_reads.go).
// In a cluster a read first waits until this node has caught up (fresh.go).
//
// A blocking command is tried, waits until one of its streams has changed, and is tried again
// (block.go).
//
// A connection that has subscribed has a second goroutine, which writes the messages of channels
// between the replies (pushes.go).
//
// # Keys
//
// A stream key is the same object as an AMQP stream: a topic that is not a queue. An entry's
// fields become the key, value and headers of a record (package fields), and its id is the record's
// entry id. Strings (strings.go) and sorted sets (zset.go) are items of the broker.
package redis
