// Package rabbitapi is the subset of RabbitMQ's management HTTP API that its tools, dashboards
// and libraries use, under /api/ with RabbitMQ's paths and field names.
//
// Requests that change queues, exchanges, bindings or policies call package ops, with the rights
// of an AMQP client as in RabbitMQ (see ops.Operator.AsAMQPClient). Requests that publish or get
// messages run as an in-process AMQP client. Read requests query the broker and the AMQP server
// directly.
package rabbitapi
