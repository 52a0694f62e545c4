// Package declare validates declarations of queues, exchanges and bindings as RabbitMQ does, for
// clients and for operators. It changes nothing.
package declare
