// Package amqp is AMQP 0-9-1, as RabbitMQ speaks it. It translates frames, and package rabbit has
// the rules, the socket and the concurrency.
//
// The table in api.go lists every method that clients send, with its permissions and
// handler; docs/reference/amqp.md is generated from it. The handlers are in files named
// after their methods or classes. Package wire does the encoding.
//
// The tests that exchange frames are in package rabbit.
package amqp
