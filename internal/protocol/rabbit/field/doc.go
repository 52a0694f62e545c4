// Package field encodes the field tables and basic properties of AMQP 0-9-1. All of RabbitMQ's
// protocols store arguments and messages in this form.
//
// Parsed byte slices alias the input. The tags of values are RabbitMQ's, which differ from the
// specification's.
package field
