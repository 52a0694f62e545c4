package message

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// A message as a record (docs/reference/mapping.md): the body is the value and the key
// is null. The amqp.* headers preserve the message exactly for AMQP consumers; the
// others are for other protocols.
const (
	headerExchange   = deadletter.HeaderExchange
	headerRoutingKey = deadletter.HeaderRoutingKey
	// headerProperties is the properties as on the wire, flags first.
	headerProperties = deadletter.HeaderProperties

	headerContentType     = "content-type"
	headerContentEncoding = "content-encoding"
	headerCorrelationID   = "correlation-id"
	headerReplyTo         = "reply-to"
	headerMessageID       = "message-id"
	headerType            = "type"
	headerUserID          = "user-id"
	headerAppID           = "app-id"
	headerPriority        = "priority"
	headerTimestamp       = "timestamp"

	// fieldKey names the AMQP header in which consumers find the key of a record that another
	// protocol wrote.
	fieldKey = "key"
)

// Converter turns messages into records and back, reusing its buffers. It is not safe for
// concurrent use.
type Converter struct {
	headers record.Headers
	text    []byte
	table   field.Table
	encoded []byte
	parsed  field.Properties
	stamped []byte

	translated []byte
}

// textProperty is a string property that is also stored as a record header with the same value.
type textProperty struct {
	flag uint16
	name string
	text *[]byte
}

func textProperties(p *field.Properties) [8]textProperty {
	return [...]textProperty{
		{field.HasContentType, headerContentType, &p.ContentType},
		{field.HasContentEncoding, headerContentEncoding, &p.ContentEncoding},
		{field.HasCorrelationID, headerCorrelationID, &p.CorrelationID},
		{field.HasReplyTo, headerReplyTo, &p.ReplyTo},
		{field.HasMessageID, headerMessageID, &p.MessageID},
		{field.HasType, headerType, &p.Type},
		{field.HasUserID, headerUserID, &p.UserID},
		{field.HasAppID, headerAppID, &p.AppID},
	}
}

// ToRecord converts a message, whose parsed properties are p, to a record. The record aliases the
// converter's buffers and the arguments, and is valid until the next call.
func (c *Converter) ToRecord(m *Message, p *field.Properties, now int64) record.Record {
	c.setHeaders(m, p)
	return record.Record{Timestamp: now, Value: notNil(m.Body), Headers: c.headers}
}

// setHeaders fills c.headers with the record headers for a message.
func (c *Converter) setHeaders(m *Message, p *field.Properties) {
	h := &c.headers
	h.Reset()
	h.Add(headerExchange, notNil(m.Exchange))
	h.Add(headerRoutingKey, notNil(m.Key))
	if len(m.Sections) > 0 {
		h.Add(record.HeaderAMQPSections, m.Sections)
	}
	if len(m.MQTT) > 0 {
		h.Add(record.HeaderMQTTPublish, m.MQTT)
	}
	h.Add(headerProperties, m.Properties)
	for _, f := range textProperties(p) {
		if p.Flags&f.flag != 0 {
			h.Add(f.name, notNil(*f.text))
		}
	}
	if p.Flags&field.HasPriority != 0 {
		c.text = strconv.AppendUint(c.text[:0], uint64(p.Priority), 10)
		h.Add(headerPriority, c.text)
	}
	if p.Flags&field.HasTimestamp != 0 {
		c.text = strconv.AppendUint(c.text[:0], p.Timestamp, 10)
		h.Add(headerTimestamp, c.text)
	}
	for name, v := range p.Headers.All() {
		if record.HiddenHeader(name, v.Raw) { // clients must not forge internal headers
			continue
		}
		c.text = AppendText(c.text[:0], v)
		if string(name) == "BCC" { // for the broker only; the encoded properties omit it
			name = []byte(deadletter.HeaderBlindCopies)
		}
		h.Add(string(name), notNil(c.text))
	}
}

// notNil returns an empty slice for nil, which would be stored as null.
func notNil(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// FromRecord converts a record of the named topic to an AMQP message. The record may have been
// written through another protocol.
func (c *Converter) FromRecord(r *record.Record, topic string) (m Message) {
	c.fill(&m, r, topic)
	return m
}

// fill is FromRecord into an empty message, which saves a copy for each delivery.
func (c *Converter) fill(m *Message, r *record.Record, topic string) {
	m.Body = r.Value
	for name, value := range r.Headers.All() {
		switch string(name) {
		case deadletter.HeaderDeaths:
			m.dead = true
		case headerExchange:
			m.Exchange = value
		case headerRoutingKey:
			m.Key = value
		case record.HeaderAMQPSections:
			if record.HiddenHeader(name, value) {
				m.Sections = value
			}
		case record.HeaderMQTTPublish:
			if record.HiddenHeader(name, value) {
				m.MQTT = value
			}
		case headerProperties:
			m.Properties = value
		}
		if m.Properties != nil { // the other AMQP headers come before the properties header
			break
		}
	}
	if c.parsed.Parse(m.Properties) == nil {
		c.setHeaders(m, &c.parsed)
		if r.Key != nil || !r.Headers.Equal(c.headers) {
			m.altered = true
			if changed := c.withChanges(c.parsed, r); changed != nil {
				m.Properties, m.MQTT = changed, nil
			}
		}
		c.parsed = field.Properties{} // it would keep the record's read buffer alive
		return
	}
	m.Exchange, m.Key = nil, append(c.text[:0], topic...)
	m.Sections, m.MQTT, m.altered = nil, nil, true
	c.text = m.Key
	m.Properties = c.foreign(r)
}

// foreign builds AMQP properties from the headers of a record that another protocol wrote.
func (c *Converter) foreign(r *record.Record) []byte {
	p := field.Properties{Flags: field.HasDeliveryMode, DeliveryMode: persistent}
	t := c.table[:0]
	if r.Key != nil {
		t = t.AppendValue(fieldKey, textValue(r.Key))
	}
	for name, value := range r.Headers.All() {
		switch {
		case string(name) == deadletter.HeaderDeaths, record.HiddenHeader(name, value):
		case string(name) == headerContentType && len(value) <= field.MaxName:
			p.Flags |= field.HasContentType
			p.ContentType = value
		default:
			t = appendHeader(t, entryName(name, true), value)
		}
	}
	c.table = t
	if len(t) > 0 {
		p.Flags |= field.HasHeaders
		p.Headers = t
	}
	if r.Timestamp >= 0 {
		p.Flags |= field.HasTimestamp
		p.Timestamp = uint64(r.Timestamp / 1000)
	}
	c.encoded = p.AppendTo(c.encoded[:0])
	return c.encoded
}

// appendHeader appends a record's header to a headers table, unless its name is too long.
func appendHeader(t field.Table, name string, value []byte) field.Table {
	switch {
	case len(name) > field.MaxName:
		return t
	case value == nil:
		return t.AppendValue(name, field.Value{Tag: field.TagVoid})
	}
	return t.AppendValue(name, textValue(value))
}

// entryName returns the name of a header in the headers table; see record.RenamedPrefix.
func entryName(name []byte, escape bool) string {
	if escape && reservedEntry(name) {
		return record.RenamedPrefix + string(name)
	}
	return string(name)
}

func reservedEntry(name []byte) bool { return string(record.Stem(name)) == fieldKey }

// persistent is the delivery mode of messages that outlive a restart.
const persistent = 2

// textValue returns b as a string value, or as a byte array if it is not valid text.
func textValue(b []byte) field.Value {
	if utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 {
		return field.Value{Tag: field.TagString, Raw: b}
	}
	return field.Value{Tag: field.TagBytes, Raw: b}
}
