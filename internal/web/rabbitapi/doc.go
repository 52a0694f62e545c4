// Package rabbitapi is the subset of RabbitMQ's management HTTP API that its
// tools, dashboards and libraries use, under /api/ with RabbitMQ's paths and
// field names.
//
// What changes queues, exchanges, bindings and messages is done as RabbitMQ's
// own API does it: as an AMQP client of this server, with the credentials of the
// request, so that every rule and permission of AMQP holds here too. What is
// shown is read from the broker and from the AMQP server.
package rabbitapi
