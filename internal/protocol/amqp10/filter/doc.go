// Package filter evaluates the property filters and the SQL filter of OASIS's AMQP Filter
// Expressions 1.0, as far as RabbitMQ 4.2 supports them.
//
// Each filter is compiled to a tree of functions over variables: the message's properties, its
// priority, and the application properties that a filter names. Match fills the variables in one
// pass over the message. Logic has three values, and a message passes only if every filter is true.
package filter
