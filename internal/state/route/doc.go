// Package route is the pure state of exchanges and bindings, part of the metadata
// group. It determines which topics (queues are topics) receive a message, given its
// exchange, routing key and headers.
//
// State holds the tenants, exchanges and bindings; it is changed by logged commands and
// stored in checkpoint pages. Snapshot is the immutable view used for routing.
// Snapshots share structure, so a change costs O(log n) and readers take no lock. The
// state's owner publishes the latest snapshot to readers.
//
// The vocabulary is AMQP's (0-9-1, with RabbitMQ's extensions), the richest that
// any protocol here has. Arguments and headers are field tables in their wire
// form (Table), kept byte for byte.
package route
