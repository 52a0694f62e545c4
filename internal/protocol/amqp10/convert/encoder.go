package convert

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// Encoder converts deliveries, reusing its buffers. The zero value is ready. It is not safe for
// concurrent use.
type Encoder struct {
	current   field.Properties // of the delivery
	stored    Sections         // the envelope's head, if there is one
	published derivation       // what follows from stored

	entries       mapBuilder
	head, scratch []byte
}

// Encode returns a transfer's payload in three parts. head has all sections before the body, and may
// end with the start of the body's section; it is valid until the next call. body and tail alias d.
func (e *Encoder) Encode(d *message.Delivery) (head, body, tail []byte) {
	if e.current.Parse(d.Properties) != nil {
		e.current = field.Properties{}
	}
	var envelope message.Envelope
	if !e.load(&envelope, d.Sections) {
		envelope = message.Envelope{}
		e.unload()
	}
	changed := changedHeaders(e.published.Headers, e.current.Headers)
	b := e.appendHeader(e.head[:0], d)
	b = e.appendAnnotations(b, d, changed)
	b = e.appendProperties(b)
	b = e.appendApplicationProperties(b, changed)

	tail = envelope.Footer
	switch s := &e.stored; {
	case envelope.Form != message.BodyEncoded:
		b = envelope.AppendBodyHead(b, d.Body)
	case string(e.current.Type) != message.TypeEncoded || !s.splitOnly(d.Body, partBody, partFooter) || s.bodies == 0:
		b = wire.AppendBinaryHead(wire.AppendDescriptor(b, wire.DescData), len(d.Body))
	case len(s.encoded(partFooter, partFooter)) > 0: // the encoded body brings its own footer
		tail = nil
	}
	e.head, e.current = b, field.Properties{}
	e.unload()
	return b, d.Body, tail
}

// load parses stored sections, and reports whether a Decoder could have written them.
func (e *Encoder) load(envelope *message.Envelope, sections []byte) bool {
	if !envelope.Parse(sections) || len(envelope.Head)+len(envelope.Footer) > maxEnvelope {
		return false
	}
	want := [...]wire.Descriptor{message.BodyData: wire.DescData, message.BodyBinary: wire.DescValue, message.BodyString: wire.DescValue}
	d, size := wire.PeekDescriptor(envelope.Descriptor)
	return d == want[envelope.Form] && size == len(envelope.Descriptor) &&
		(len(envelope.Footer) == 0 || e.stored.splitOnly(envelope.Footer, partFooter, partFooter)) &&
		e.stored.splitOnly(envelope.Head, partAnnotations, partApplication) &&
		e.published.derive(&e.stored, envelope.Form) == nil
}

func (e *Encoder) unload() {
	e.stored = Sections{}
	e.published.reset()
}

// changedHeaders returns the fields of current that published lacks or has with another value.
func changedHeaders(published, current field.Table) (changed field.Table) {
	if added, ok := bytes.CutPrefix(current, published); ok {
		return added
	}
	type header struct {
		name, raw string
		tag       byte
	}
	known := map[header]bool{}
	for name, v := range published.All() {
		known[header{string(name), string(v.Raw), v.Tag}] = true
	}
	for name, v := range current.All() {
		if !known[header{string(name), string(v.Raw), v.Tag}] {
			changed = changed.AppendValue(string(name), v)
		}
	}
	return changed
}

// ttl returns the message's expiration in milliseconds, capped to the range of a uint.
func (e *Encoder) ttl() (ms uint32, ok bool) {
	if e.current.Flags&field.HasExpiration == 0 {
		return 0, false
	}
	n, err := strconv.ParseInt(string(e.current.Expiration), 10, 64)
	return uint32(min(n, math.MaxUint32)), err == nil && n >= 0
}

func (e *Encoder) appendHeader(b []byte, d *message.Delivery) []byte {
	b, start := wire.BeginList(wire.AppendDescriptor(b, wire.DescHeader))
	b = wire.AppendBool(b, e.current.DeliveryMode == persistent)
	if e.current.Flags&field.HasPriority != 0 {
		b = wire.AppendUbyte(b, e.current.Priority)
	} else {
		b = wire.AppendNull(b)
	}
	if ttl, ok := e.ttl(); ok && len(d.Deaths) == 0 {
		b = wire.AppendUint(b, ttl)
	} else {
		b = wire.AppendNull(b)
	}
	b = wire.AppendBool(b, !d.Redelivered && d.Attempts == 0 && len(d.Deaths) == 0) // first-acquirer
	failed := int64(d.Attempts)
	for i := range d.Deaths {
		if d.Deaths[i].Reason == "rejected" { // a rejection is a failed delivery too (§3.4.3)
			failed += d.Deaths[i].Count
		}
	}
	return wire.Finish(wire.AppendUint(b, uint32(failed)), start)
}

func (e *Encoder) appendAnnotations(b []byte, d *message.Delivery, changed field.Table) []byte {
	m := &e.entries
	_, rekeyed := message.FirstDeath(d.Deaths)
	for key, v := range e.stored.MessageAnnotations.Entries() {
		if !rekeyed || string(key.Bytes()) != annotationCC {
			m.add(key, v)
		}
	}
	for name, v := range changed.All() {
		if message.IsAnnotation(name) {
			m.addField(name, v, wire.AppendSymbol)
		} else if string(name) == headerCC && v.Tag == field.TagArray && !rekeyed {
			m.b = appendValue(m.symbol(annotationCC), v)
		}
	}
	if e.current.Flags&field.HasType != 0 && !bytes.Equal(e.current.Type, e.published.Type) {
		m.b = appendText(m.symbol(annotationType), e.current.Type)
	}
	if len(d.Annotations) > 0 {
		m.addStored(d.Annotations)
	}
	m.b = appendText(m.symbol(annotationExchange), d.Exchange)
	m.b = appendText(m.symbol(annotationRoutingKey), d.Key)
	if d.Streamed {
		m.b = wire.AppendLong(m.symbol(message.FieldOffset), int64(d.Offset))
	}
	if d.ShowsAttempts && d.Attempts > 0 {
		m.b = wire.AppendLong(m.symbol("x-delivery-count"), int64(d.Attempts))
	}
	if len(d.Deaths) > 0 {
		e.addDeaths(d.Deaths)
	}
	return m.flush(wire.AppendDescriptor(b, wire.DescMessageAnnotations))
}

// propertyFlags gives the AMQP 0-9-1 property that corresponds to each field, or 0.
var propertyFlags = [PropertyFields]uint16{
	MessageID: field.HasMessageID, UserID: field.HasUserID, ReplyTo: field.HasReplyTo,
	CorrelationID: field.HasCorrelationID, ContentType: field.HasContentType,
	ContentEncoding: field.HasContentEncoding, CreationTime: field.HasTimestamp, GroupID: field.HasAppID,
}

// propertyText returns the text property that corresponds to field i, or nil.
func propertyText(p *field.Properties, i int) []byte {
	switch i {
	case MessageID:
		return p.MessageID
	case UserID:
		return p.UserID
	case ReplyTo:
		return p.ReplyTo
	case CorrelationID:
		return p.CorrelationID
	case ContentType:
		return p.ContentType
	case ContentEncoding:
		return p.ContentEncoding
	case GroupID:
		return p.AppID
	}
	return nil
}

func (e *Encoder) appendProperties(b []byte) []byte {
	now, old := &e.current, &e.published.Properties
	var changed [PropertyFields]bool
	for i, flag := range &propertyFlags {
		if (now.Flags|old.Flags)&flag != 0 {
			changed[i] = now.Flags&old.Flags&flag == 0 || !bytes.Equal(propertyText(now, i), propertyText(old, i)) ||
				i == CreationTime && now.Timestamp != old.Timestamp
		}
	}
	if !slices.Contains(changed[:], true) {
		return append(b, e.stored.encoded(partProperties, partProperties)...)
	}
	b, start := wire.BeginList(wire.AppendDescriptor(b, wire.DescProperties))
	for i := range changed {
		if changed[i] {
			b = e.appendProperty(b, i)
		} else {
			b = e.published.fields[i].Append(b)
		}
	}
	return wire.Finish(b, start)
}

// appendProperty converts the AMQP 0-9-1 property that corresponds to field i.
func (e *Encoder) appendProperty(b []byte, i int) []byte {
	switch s := propertyText(&e.current, i); {
	case e.current.Flags&propertyFlags[i] == 0:
	case i == MessageID, i == CorrelationID:
		if id, ok := parseURN(s); ok {
			return wire.AppendUUID(b, id)
		}
		return appendText(b, s)
	case i == UserID:
		return wire.AppendBinary(b, s)
	case i == ReplyTo:
		e.scratch = appendQueueAddress(e.scratch[:0], s)
		return wire.AppendString(b, e.scratch)
	case i == CreationTime:
		return appendSeconds(b, e.current.Timestamp)
	case !utf8.Valid(s):
	case i == GroupID:
		return wire.AppendString(b, s)
	default:
		return wire.AppendSymbol(b, s)
	}
	return wire.AppendNull(b)
}

func (e *Encoder) appendApplicationProperties(b []byte, changed field.Table) []byte {
	original := e.stored.encoded(partApplication, partApplication)
	if len(changed) == 0 {
		return append(b, original...)
	}
	m := &e.entries
	own := map[string]bool{} // the application properties that are named like annotations
	for key, v := range e.stored.ApplicationProperties.Entries() {
		m.add(key, v)
		if message.IsAnnotation(key.Bytes()) {
			own[string(key.Bytes())] = true
		}
	}
	unchanged := len(m.entries)
	for name, v := range changed.All() {
		if v.Tag != field.TagArray && v.Tag != field.TagTable && (!message.IsAnnotation(name) || own[string(name)]) {
			m.addField(name, v, wire.AppendString)
		}
	}
	if len(m.entries) == unchanged {
		m.reset()
		return append(b, original...)
	}
	return m.flush(wire.AppendDescriptor(b, wire.DescApplicationProperties))
}
