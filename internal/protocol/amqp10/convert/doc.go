// Package convert translates between AMQP 1.0's messages and the AMQP 0-9-1 form that Polylog
// stores, by RabbitMQ's rules. docs/reference/mapping.md lists them.
//
//	header | delivery ann. | message ann. | properties | application prop. | body | footer
//	          (dropped)     `----------------- Sections ------------------'  Body  Sections
//
// The AMQP 0-9-1 properties are derived from the sections before the body, and they are the
// authority: the broker checks and rewrites only them. The Encoder therefore derives them again
// from the stored sections. Where the two agree it sends the publisher's bytes, and elsewhere it
// converts the properties. A message of another protocol is the case without stored sections.
package convert
