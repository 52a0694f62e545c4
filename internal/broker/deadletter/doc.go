// Package deadletter builds dead-letter records as RabbitMQ does: their dead-lettering history,
// and the exchange, keys and headers by which they are routed. It has no state and does no I/O.
package deadletter
