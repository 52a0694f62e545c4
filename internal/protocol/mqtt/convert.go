package mqtt

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// A message is stored as its equivalent in AMQP 0-9-1, by RabbitMQ's conversions. Message.MQTT adds
// what that cannot restore (docs/format/message-headers.md).

// The headers for what AMQP's properties cannot hold.
const (
	headerResponseTopic = "x-reply-to-topic"
	headerCorrelation   = "x-correlation-id"
)

// transient is AMQP's delivery mode for QoS 0. The next one stands for QoS 1.
const transient = 1

// origin is Message.MQTT. The zero value describes a message from another protocol.
type origin struct {
	retain     bool
	clientID   []byte
	properties wire.Properties // the forwarded ones, in their order
}

func appendOrigin(b []byte, m *wire.Publish, clientID string) []byte {
	b = codec.AppendBytes(codec.AppendBool(append(b, record.Marker...), m.Retain), clientID)
	return appendForwarded(b, m.Properties)
}

func appendForwarded(dst, all wire.Properties) wire.Properties {
	for p := range all.All() {
		if p.ID.Forwarded() {
			dst = dst.Append(p)
		}
	}
	return dst
}

// parseOrigin trusts nothing, since a Kafka client can write any header.
func parseOrigin(b []byte) origin {
	b, ok := bytes.CutPrefix(b, []byte(record.Marker))
	if !ok {
		return origin{}
	}
	in := codec.NewReader(b)
	o := origin{retain: in.Bool(), clientID: in.Bytes(maxClientID)}
	o.properties = b[len(b)-in.Len():]
	if in.Err() != nil || !o.properties.Forwardable() {
		return origin{}
	}
	return o
}

// decoder converts publishes, and reuses its buffers.
type decoder struct {
	headers                             []wire.Property
	table                               field.Table
	key, expiration, properties, origin []byte
}

// convert returns the message without its destination. It is valid until the next call.
func (d *decoder) convert(m *wire.Publish, clientID string, topics mapping, clock interface{ Now() int64 }) message.Message {
	if len(m.Properties) > maxKeptBuffer {
		d = new(decoder)
	}
	p := field.Properties{Flags: field.HasDeliveryMode, DeliveryMode: transient + min(m.QoS, 1)}
	d.table = d.table[:0]
	for x := range m.Properties.All() {
		d.add(&p, x, topics)
	}
	if p.Flags&field.HasExpiration != 0 { // so that consumers can tell the time that is left
		p.Flags, p.Timestamp = p.Flags|field.HasTimestamp, uint64(clock.Now()/1000)
	}
	// A table has each name once. Like RabbitMQ, keep the first value, and sort.
	slices.SortStableFunc(d.headers, func(a, b wire.Property) int { return bytes.Compare(a.Name, b.Name) })
	for _, h := range slices.CompactFunc(d.headers, func(a, b wire.Property) bool { return bytes.Equal(a.Name, b.Name) }) {
		d.table = d.table.AppendValue(string(h.Name), field.Value{Tag: field.TagString, Raw: h.Value})
	}
	clear(d.headers) // they would keep the read buffer alive
	d.headers, p.Headers = d.headers[:0], d.table
	if len(d.table) > 0 {
		p.Flags |= field.HasHeaders
	}
	d.properties, d.origin = p.AppendTo(d.properties[:0]), appendOrigin(d.origin[:0], m, clientID)
	return message.Message{Properties: d.properties, Body: m.Payload, MQTT: d.origin}
}

// add converts one property.
func (d *decoder) add(p *field.Properties, x wire.Property, topics mapping) {
	switch short := len(x.Value) <= field.MaxName; {
	case x.ID == wire.MessageExpiry:
		d.expiration = strconv.AppendInt(d.expiration[:0], min(int64(x.Number)*1000, lease.MaxTime), 10)
		p.Flags, p.Expiration = p.Flags|field.HasExpiration, d.expiration
	case x.ID == wire.ContentType && short:
		p.Flags, p.ContentType = p.Flags|field.HasContentType, x.Value
	case x.ID == wire.CorrelationData && short && wire.IsText(x.Value):
		p.Flags, p.CorrelationID = p.Flags|field.HasCorrelationID, x.Value
	case x.ID == wire.CorrelationData:
		d.table = d.table.AppendValue(headerCorrelation, field.Value{Tag: field.TagString, Raw: x.Value})
	case x.ID == wire.ResponseTopic:
		d.key = topics.appendKey(d.key[:0], x.Value)
		d.table = d.table.AppendValue(headerResponseTopic, field.Value{Tag: field.TagString, Raw: d.key})
	case x.ID == wire.UserProperty && len(x.Name) <= field.MaxName && !isReservedHeader(x.Name):
		d.headers = append(d.headers, x)
	}
}

// isReservedHeader reports whether a header has a meaning that a user property of its name lacks.
func isReservedHeader(name []byte) bool {
	switch string(name) {
	case "CC", "BCC", headerResponseTopic, headerCorrelation:
		return true
	}
	return false
}

// appendConverted appends the properties of a message from another protocol. It omits what MQTT cannot express.
func appendConverted(all wire.Properties, p *field.Properties, topics mapping) wire.Properties {
	if p.Flags&field.HasContentType != 0 && isPortable(p.ContentType) {
		all = all.Append(wire.Property{ID: wire.ContentType, Value: p.ContentType})
	}
	if p.Flags&field.HasCorrelationID != 0 {
		all = all.Append(wire.Property{ID: wire.CorrelationData, Value: p.CorrelationID})
	} else if v, ok := p.Headers.Get(headerCorrelation); ok && len(v.Raw) <= math.MaxUint16 {
		all = all.Append(wire.Property{ID: wire.CorrelationData, Value: v.Raw})
	}
	var text []byte
	if v, _ := p.Headers.Get(headerResponseTopic); v.Tag == field.TagString {
		text = topics.appendTopic(text, v.Raw)
		if isPortable(text) && wire.IsTopic(text) {
			all = all.Append(wire.Property{ID: wire.ResponseTopic, Value: text})
		}
	}
	for name, v := range p.Headers.All() {
		if v.Tag == field.TagTable || v.Tag == field.TagArray || isReservedHeader(name) {
			continue
		}
		text = message.AppendText(text[:0], v)
		if isPortable(name) && isPortable(text) {
			all = all.Append(wire.Property{ID: wire.UserProperty, Name: name, Value: text})
		}
	}
	return all
}

// isPortable reports whether every client accepts a string. Some disconnect at a control character
// or a non-character (§1.5.4), and would then receive the same message again and again.
func isPortable(b []byte) bool { return wire.IsText(b) && !bytes.ContainsFunc(b, isUnportable) }

func isUnportable(r rune) bool {
	return unicode.IsControl(r) || r >= 0xfdd0 && unicode.Is(unicode.Noncharacter_Code_Point, r)
}

// printable returns a text for which isPortable holds.
func printable(text string) []byte {
	return bytes.Map(func(r rune) rune {
		if isUnportable(r) {
			return utf8.RuneError
		}
		return r
	}, []byte(text))
}

// appendExpiry appends the Message Expiry Interval for the ms that are left, rounded up.
func appendExpiry(all wire.Properties, left int64) wire.Properties {
	return all.AppendNumber(wire.MessageExpiry, uint32(min(max((left+999)/1000, 0), math.MaxUint32)))
}

// retainedOf converts a publish that arrived at now, in ms since the Unix epoch.
func retainedOf(m *wire.Publish, clientID string, now int64) *mqttstore.Retained {
	r := &mqttstore.Retained{
		Topic: string(m.Topic), ClientID: clientID, QoS: min(m.QoS, 1),
		Properties: appendForwarded(nil, m.Properties), Payload: m.Payload, Published: now,
	}
	if seconds, ok := m.Properties.Number(wire.MessageExpiry); ok {
		r.Expires = now + int64(seconds)*1000
	}
	return r
}
