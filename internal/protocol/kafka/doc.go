// Package kafka serves the Kafka protocol over the broker. It translates, and owns neither
// storage nor delivery logic.
//
// # Where things are
//
// The table in api.go lists every operation with its versions, permissions and handler;
// docs/reference/kafka.md is generated from it. Each operation has a file named after it, which
// documents its behaviour and gaps. Package wire does the encoding, and conn.go owns the
// socket. addresses.go decides which nodes a client is told of, and under which addresses.
//
// # The path of a request
//
// A connection has two goroutines. The reader turns each frame into a call; listen.Runner
// decides which goroutine is the reader. The writer answers the calls in arrival order, with
// many responses per system call.
//
// The reader handles an operation marked atOnce on arrival, so that a connection's produce
// requests are in flight together. The writer handles all others once every earlier call is
// answered, as Kafka guarantees. A handler replies either before it returns, or later from a
// broker callback on any goroutine.
package kafka
