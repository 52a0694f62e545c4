// Package rabbit implements the rules that RabbitMQ's protocols share: logins, declarations,
// publishing and consuming. A protocol only parses and encodes frames (protocol.go).
//
//	Server ── Listener ── Client ── Channel ── Subscription
//	                        │          │
//	                     Protocol   ChannelProtocol
//
// A Client is a connection, and conn.go owns its socket. A Channel orders publishes and owns
// deliveries: it is a channel of AMQP 0-9-1, or a link of AMQP 1.0.
//
// # The path of a message
//
// A connection has a reader, and a writer while there is much output. The reader handles
// every complete frame in its buffer, a burst, before it blocks again; publishes to the
// same queues form one batch (batch.go). At the end of the burst it submits batches,
// settlements and credit to the broker together (burst.go). The writer drains the
// connection's outbox (outbox.go) with one system call. listen.Runner decides which
// goroutine is the reader, and whether it also steps the broker's loop. An idle connection
// has no goroutine (conn_park.go), and shared flushers write its small outputs (flush.go).
//
// Deliveries arrive on the shard loops. The channel tags each one (unacked.go), and the
// protocol encodes it into the outbox. Commits arrive there too, and only record the outcome of
// publishes (confirms.go); a shared flusher or the writer then reports them in ranges.
//
// # Concurrency
//
// The reader owns the client and its channels, and only the reader calls their methods unless a
// comment says otherwise. A channel's mutex guards its unacked deliveries and subscriptions, and the
// outbox's mutex guards all output, including confirms. The outbox's is taken after a channel's.
//
// A synchronous request blocks the reader until the broker answers, which keeps the
// connection's requests in order. Before inspecting a queue it also waits for the
// connection's operations in flight, so that a client which publishes and then gets
// finds its message.
package rabbit
