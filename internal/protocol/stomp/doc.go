// Package stomp serves STOMP 1.0 to 1.2 with RabbitMQ's destinations. It only translates frames to
// the operations of package rabbit, and stores a message as its AMQP 0-9-1 equivalent.
//
// A connection has several channels:
//
//	one in confirm mode     for SEND; its confirms release the receipts (receipts.go)
//	one per subscription    so that a cumulative ACK covers no other subscription
//	one per transaction     which holds its messages until COMMIT
//
// As in RabbitMQ, an invalid frame gets an ERROR and has no effect, and the connection continues.
// Malformed input and the broker's refusals end it (errors.go).
//
// The connection's reader owns all state, unless a comment says otherwise.
package stomp
