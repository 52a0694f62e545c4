// Package deadletter builds dead-letter records as RabbitMQ does: their history of
// deaths, and the exchange, keys and headers by which they are routed. It is pure:
// records in, records out.
package deadletter
