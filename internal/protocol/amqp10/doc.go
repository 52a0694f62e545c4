// Package amqp10 is AMQP 1.0, as RabbitMQ 4 serves it. It translates frames, and package rabbit has
// the rules, the socket and the concurrency. Section numbers refer to the OASIS standard.
//
//	connection ── session ── link ── publisher           the client sends messages
//	                              ── consumer            the client receives them
//	                              ── requests, responses a pair of management links
//
// Each link has its own rabbit.Channel, so a detach requeues only its messages. The server answers
// on the client's channel numbers and handles.
//
// The connection's reader owns all state, except what other goroutines need to encode deliveries
// and outcomes. That is marked as output state, and is used only with the outbox locked: inside
// Client.Send, or in a method that package rabbit calls to append.
package amqp10
