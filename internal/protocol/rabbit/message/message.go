package message

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// Message is a message in the terms of AMQP 0-9-1. Its bytes alias a frame, a record or a Converter.
type Message struct {
	Exchange, Key []byte
	Properties    []byte // encoded field.Properties
	Body          []byte
	// Sections is the encoded Envelope of a message that was published with AMQP 1.0; else nil.
	Sections []byte
	// MQTT is what only MQTT says about a message that was published with it, and has not been changed; else nil.
	MQTT []byte

	dead    bool // the record has a dead-letter history
	altered bool // the record is not exactly what ToRecord returns
}

// Clone returns a deep copy of the message.
func (m *Message) Clone() Message {
	c := *m
	c.Exchange, c.Key, c.Properties = slices.Clone(m.Exchange), slices.Clone(m.Key), slices.Clone(m.Properties)
	c.Body, c.Sections, c.MQTT = slices.Clone(m.Body), slices.Clone(m.Sections), slices.Clone(m.MQTT)
	return c
}

// Delivery is a message with what its queue or stream knows about it.
type Delivery struct {
	Message
	Published   int64 // ms since the Unix epoch
	Redelivered bool
	// Attempts is the number of failed deliveries. AMQP 0-9-1 shows it only if ShowsAttempts is set.
	Attempts      int32
	ShowsAttempts bool
	// Offset is the message's position if Streamed is set.
	Streamed bool
	Offset   record.Offset
	// Deaths is the dead-letter history, latest first.
	Deaths []deadletter.Death
	// Annotations are those that AMQP 1.0 consumers have added when they returned the message; see
	// ParseAnnotations. Read sets those that a dead letter carries. If the queue has any, they replace them.
	Annotations []byte
}

// Clone returns a copy of the delivery that aliases no buffer.
func (d *Delivery) Clone() Delivery {
	c := *d
	c.Message, c.Annotations = d.Message.Clone(), slices.Clone(d.Annotations)
	return c
}

// Read sets d to the message of a record of the named queue. The caller adds what the record does not hold.
func (c *Converter) Read(d *Delivery, r *record.Record, queue string) {
	*d = Delivery{}
	d.Offset, d.Published = r.Offset, r.Timestamp
	c.fill(&d.Message, r, queue)
	if d.dead {
		d.Deaths, _ = deadletter.Deaths(r) // ignore a foreign header of that name
	}
	if d.altered {
		for name, value := range r.Headers.All() {
			if string(name) == record.HeaderAMQPAnnotations && record.HiddenHeader(name, value) {
				d.Annotations = value
			}
		}
	}
}

// FieldOffset is the header that holds the offset of a stream's message.
const FieldOffset = "x-stream-offset"

// Present rewrites and returns d.Message as AMQP 0-9-1 shows it, with the history and the offset among its
// headers. The result is valid until the next call. c must not be the Converter that read d.
func (c *Converter) Present(d *Delivery) *Message {
	m, returned := &d.Message, int32(0)
	if d.ShowsAttempts {
		returned = d.Attempts
	}
	if len(m.Sections)+len(d.Annotations) > 0 {
		c.translate(m, d.Annotations)
	}
	if m.dead || returned > 0 {
		c.annotate(m, d.Deaths, returned)
	}
	if d.Streamed {
		c.stamp(m, d.Offset)
	}
	return m
}

// stamp writes a message's offset into its headers.
func (c *Converter) stamp(m *Message, o record.Offset) {
	var p field.Properties
	if p.Parse(m.Properties) != nil {
		p = field.Properties{} // unparsable properties from another protocol
	}
	c.table = p.Headers.Without(c.table[:0], FieldOffset).AppendInt(FieldOffset, int64(o))
	p.Flags |= field.HasHeaders
	p.Headers = c.table
	c.stamped = p.AppendTo(c.stamped[:0])
	m.Properties = c.stamped
}
