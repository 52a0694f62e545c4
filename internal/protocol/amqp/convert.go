package amqp

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

// A message as a record (docs/reference/mapping.md): the body is the value and the key
// is null. The first three headers preserve the message exactly for AMQP consumers; the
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

// message is a record as AMQP consumers see it. Its bytes alias the record or the converter.
type message struct {
	exchange, key []byte
	properties    []byte // encoded
	body          []byte
	dead          bool // it was dead-lettered
}

// converter turns messages into records and back, reusing its buffers. It is not safe for
// concurrent use.
type converter struct {
	headers record.Headers
	text    []byte
	table   wire.Table
	encoded []byte
	parsed  wire.Properties
}

// textProperty is a string property that is also stored as a record header with the same value.
type textProperty struct {
	flag uint16
	name string
	text *[]byte
}

func textProperties(p *wire.Properties) [8]textProperty {
	return [...]textProperty{
		{wire.HasContentType, headerContentType, &p.ContentType},
		{wire.HasContentEncoding, headerContentEncoding, &p.ContentEncoding},
		{wire.HasCorrelationID, headerCorrelationID, &p.CorrelationID},
		{wire.HasReplyTo, headerReplyTo, &p.ReplyTo},
		{wire.HasMessageID, headerMessageID, &p.MessageID},
		{wire.HasType, headerType, &p.Type},
		{wire.HasUserID, headerUserID, &p.UserID},
		{wire.HasAppID, headerAppID, &p.AppID},
	}
}

// toRecord converts a message to a record. The record aliases the converter's buffers and the
// arguments, and is valid until the next call.
func (c *converter) toRecord(exchange, key, encoded []byte, p *wire.Properties, body []byte, now int64) record.Record {
	c.setHeaders(exchange, key, encoded, p)
	return record.Record{Timestamp: now, Value: notNil(body), Headers: c.headers}
}

// setHeaders fills c.headers with the record headers for a message.
func (c *converter) setHeaders(exchange, key, encoded []byte, p *wire.Properties) {
	h := &c.headers
	h.Reset()
	h.Add(headerExchange, notNil(exchange))
	h.Add(headerRoutingKey, notNil(key))
	h.Add(headerProperties, encoded)
	for _, f := range textProperties(p) {
		if p.Flags&f.flag != 0 {
			h.Add(f.name, notNil(*f.text))
		}
	}
	if p.Flags&wire.HasPriority != 0 {
		c.text = strconv.AppendUint(c.text[:0], uint64(p.Priority), 10)
		h.Add(headerPriority, c.text)
	}
	if p.Flags&wire.HasTimestamp != 0 {
		c.text = strconv.AppendUint(c.text[:0], p.Timestamp, 10)
		h.Add(headerTimestamp, c.text)
	}
	for name, v := range p.Headers.All() {
		if record.InternalHeader(name) { // clients must not forge internal headers
			continue
		}
		c.text = appendText(c.text[:0], v)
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

// fromRecord converts a record of the named topic to an AMQP message. The record may have been
// written through another protocol.
func (c *converter) fromRecord(r *record.Record, topic string) message {
	m := message{body: r.Value}
	for name, value := range r.Headers.All() {
		switch string(name) {
		case deadletter.HeaderDeaths:
			m.dead = true
		case headerExchange:
			m.exchange = value
		case headerRoutingKey:
			m.key = value
		case headerProperties:
			m.properties = value
		}
		if m.properties != nil { // the other AMQP headers come before the properties header
			break
		}
	}
	if c.parsed.Parse(m.properties) == nil {
		c.setHeaders(m.exchange, m.key, m.properties, &c.parsed)
		if r.Key != nil || !r.Headers.Equal(c.headers) {
			if changed := c.withChanges(c.parsed, r); changed != nil {
				m.properties = changed
			}
		}
		c.parsed = wire.Properties{} // it would keep the record's read buffer alive
		return m
	}
	m.exchange, m.key = nil, append(c.text[:0], topic...)
	c.text = m.key
	m.properties = c.foreign(r)
	return m
}

// foreign builds AMQP properties from the headers of a record that another protocol wrote.
func (c *converter) foreign(r *record.Record) []byte {
	p := wire.Properties{Flags: wire.HasDeliveryMode, DeliveryMode: persistent}
	t := c.table[:0]
	if r.Key != nil {
		t = t.AppendValue(fieldKey, textValue(r.Key))
	}
	for name, value := range r.Headers.All() {
		switch {
		case string(name) == deadletter.HeaderDeaths, record.InternalHeader(name):
		case string(name) == headerContentType && len(value) <= maxName:
			p.Flags |= wire.HasContentType
			p.ContentType = value
		default:
			t = appendHeader(t, entryName(name, true), value)
		}
	}
	if c.table = t; len(t) > 0 {
		p.Flags |= wire.HasHeaders
		p.Headers = t
	}
	if r.Timestamp >= 0 {
		p.Flags |= wire.HasTimestamp
		p.Timestamp = uint64(r.Timestamp / 1000)
	}
	c.encoded = p.AppendTo(c.encoded[:0])
	return c.encoded
}

// appendHeader appends a record's header to a headers table, unless its name is too long.
func appendHeader(t wire.Table, name string, value []byte) wire.Table {
	switch {
	case len(name) > maxName:
		return t
	case value == nil:
		return t.AppendValue(name, wire.Value{Tag: wire.TagVoid})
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
func textValue(b []byte) wire.Value {
	if utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 {
		return wire.Value{Tag: wire.TagString, Raw: b}
	}
	return wire.Value{Tag: wire.TagBytes, Raw: b}
}

// appendText appends a value for people to read: strings and bytes as they are,
// numbers in decimal, tables and arrays as JSON.
func appendText(dst []byte, v wire.Value) []byte {
	switch v.Tag {
	case wire.TagString, wire.TagBytes:
		return append(dst, v.Raw...)
	case wire.TagVoid:
		return dst
	}
	return appendJSON(dst, v)
}

func appendJSON(dst []byte, v wire.Value) []byte {
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	if sec, ok := v.Timestamp(); ok {
		return strconv.AppendUint(dst, sec, 10)
	}
	if f, ok := v.Float(); ok {
		return strconv.AppendFloat(dst, f, 'g', -1, 64)
	}
	if b, ok := v.Bool(); ok {
		return strconv.AppendBool(dst, b)
	}
	switch v.Tag {
	case wire.TagString:
		return appendQuoted(dst, v.Raw)
	case wire.TagBytes:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Raw), '"')
	case wire.TagDecimal:
		return appendDecimal(dst, v.Raw)
	case wire.TagArray:
		dst = append(dst, '[')
		first := true
		for e := range v.Elements() {
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = appendJSON(dst, e)
		}
		return append(dst, ']')
	case wire.TagTable:
		dst = append(dst, '{')
		first := true
		for name, e := range wire.Table(v.Raw).All() {
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = append(appendQuoted(dst, name), ':')
			dst = appendJSON(dst, e)
		}
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

func appendQuoted(dst, s []byte) []byte {
	q, err := json.Marshal(string(s))
	if err != nil { // cannot happen for a string
		return append(dst, `""`...)
	}
	return append(dst, q...)
}

// appendDecimal appends a decimal: scale, then an unscaled integer of 32 bits.
func appendDecimal(dst, raw []byte) []byte {
	n := int32(uint32(raw[1])<<24 | uint32(raw[2])<<16 | uint32(raw[3])<<8 | uint32(raw[4]))
	dst = strconv.AppendInt(dst, int64(n), 10)
	if raw[0] > 0 {
		dst = append(dst, "e-"...)
		dst = strconv.AppendUint(dst, uint64(raw[0]), 10)
	}
	return dst
}

// delivered returns the message of a delivery.
func (c *converter) delivered(d *queues.Delivery, q *queues.Queue) message {
	m := c.fromRecord(&d.Record, q.Name())
	returned := d.Attempts
	if q.Settings().DeliveryLimit < 0 {
		returned = 0 // requeues are not counted
	}
	if !m.dead && returned == 0 {
		return m
	}
	var history []deadletter.Death
	if m.dead {
		history, _ = deadletter.Deaths(&d.Record) // ignore a foreign header of that name
	}
	c.annotate(&m, history, returned)
	return m
}
