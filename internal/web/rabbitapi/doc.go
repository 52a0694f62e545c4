// Package rabbitapi is the subset of RabbitMQ's management HTTP API that its tools, dashboards
// and libraries use, under /api/ with RabbitMQ's paths and field names.
//
// As in RabbitMQ, requests that change queues, exchanges, bindings or messages run as an AMQP
// client with the request's credentials, so all AMQP rules and permissions apply. Read requests
// query the broker and the AMQP server directly.
package rabbitapi
