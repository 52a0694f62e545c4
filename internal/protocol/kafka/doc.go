// Package kafka is the Kafka protocol over the broker: it translates and owns
// neither storage nor delivery logic.
//
// # Where things are
//
// The table in api.go lists every operation with its versions, permissions and handler;
// docs/protocol/kafka.md is generated from it. Each operation has a file named after
// it, which documents its behaviour and gaps. Package wire does the encoding, and
// conn.go owns the socket.
//
// # The path of a request
//
// A connection has two goroutines. The reader takes frames off the socket and
// makes each a call; the writer answers the calls in the order they came, many
// answers with one system call. listen.Runner
// says which goroutine the reader is. A call whose row of the table says atOnce is handled by the reader as it arrives, so that produces of one connection are
// under way together; all others are handled by the writer when every call
// before them is answered, which is what Kafka's own broker promises. A handler
// either replies before it returns or lets a callback of the broker do so
// later, from any goroutine.
package kafka
