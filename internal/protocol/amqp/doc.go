// Package amqp is AMQP 0-9-1, as RabbitMQ speaks it, over the broker: it
// translates and owns neither storage nor delivery logic.
//
// # Where things are
//
// The table in api.go lists every method that clients send, with its permissions and
// handler; docs/reference/amqp.md is generated from it. Each method has a file named
// after it. Package wire does the encoding, and conn.go owns the socket.
//
// # The path of a message
//
// A connection has a reader, and a writer while there is output. The reader handles
// every complete frame in its buffer, a burst, before it blocks again; publishes to the
// same queues form one batch (batch.go). At the end of the burst it submits batches,
// settlements and credit to the broker together (burst.go). The writer drains the
// connection's outbox (outbox.go) with one system call. listen.Runner decides which
// goroutine is the reader, and whether it also steps the broker's loop.
//
// Deliveries arrive on the shard loops. The channel tags each one (unacked.go) and
// encodes all its frames into the outbox at once, so that messages never interleave.
// Commits arrive there too, and only mark publishes as confirmed (confirms.go); a shared
// flusher or the writer then sends one cumulative ack per channel.
//
// # Concurrency
//
// The reader owns the session and its channels, except for two kinds of state: a
// channel's mutex guards its unacked deliveries and consumers, and the outbox's mutex
// guards all output, including confirms. The outbox's is taken after a channel's.
//
// A synchronous method blocks the reader until the broker answers, which keeps the
// connection's methods in order. Before inspecting a queue it also waits for the
// connection's operations in flight, so that a client which publishes and then gets
// finds its message.
package amqp
