// Package amqp generates AMQP 0-9-1 and 1.0 load with as little client work as possible, so that a run
// measures the server. Messages are encoded once and written in bursts. Only the frame headers
// and delivery tags of incoming data are parsed.
//
// # The bare server
//
// Bare does the minimum that any server must do for these loads. It runs beside the other
// servers to show the limit of this machine and this generator: no server that syncs can be
// much faster.
//
// It reads every frame, and syncs every published byte before it confirms the message. Like
// Polylog's WAL, it writes everything that has arrived in one direct write to a previously
// written file. It sends a consumer as many messages as were published, within the prefetch
// limit, each with its own delivery tag.
//
// It has no queues, exchanges or validation. Its file is overwritten in a cycle and never read.
// All deliveries are copies of one message in memory, and an acknowledgement only frees
// prefetch. It serves one channel per connection, and every message must have a body.
package amqp
