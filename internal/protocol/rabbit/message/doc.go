// Package message converts between records and the messages of RabbitMQ's protocols.
//
// Every such protocol stores the record of the equivalent AMQP 0-9-1 message, so routing, dead
// letters, search and SQL know only one form. docs/reference/mapping.md describes it.
package message
