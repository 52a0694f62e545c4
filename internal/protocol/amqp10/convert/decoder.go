package convert

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// The delivery modes of AMQP 0-9-1.
const transient, persistent = 1, 2

var typeEncoded = []byte(message.TypeEncoded)

// Decoder converts published messages, reusing its buffers. The zero value is ready. It is not safe
// for concurrent use.
type Decoder struct {
	derived              derivation
	properties, envelope []byte
}

// Decode checks a transfer's payload, and sets m.Properties, m.Body and m.Sections. It returns the
// message's "to" address, or nil. The results alias payload and the Decoder, until the next call.
func (d *Decoder) Decode(payload []byte, m *message.Message) (to []byte, err error) {
	var s Sections
	if err := s.split(payload, false); err != nil {
		return nil, err
	}
	if s.bodies == 0 {
		return nil, fmt.Errorf("%w: the message has no body section", wire.ErrMalformed)
	}
	e, body := s.envelope()
	if size := len(e.Head) + len(e.Footer); size > maxEnvelope {
		return nil, fmt.Errorf("%w: the message's annotations, properties and footer have %d bytes, and the limit is %d",
			ErrInvalidField, size, maxEnvelope)
	}
	defer d.derived.reset()
	if err := d.derived.derive(&s, e.Form); err != nil {
		return nil, err
	}
	if err := d.derived.header(s.Header); err != nil {
		return nil, err
	}
	d.properties, d.envelope = d.derived.AppendTo(d.properties[:0]), e.Append(d.envelope[:0])
	m.Properties, m.Sections, m.Body = d.properties, d.envelope, body
	to, _ = d.derived.fields[To].Text()
	return to, nil
}

// envelope cuts the record's value out of a message.
func (s *Sections) envelope() (e message.Envelope, body []byte) {
	e.Head, e.Footer = s.encoded(partAnnotations, partApplication), s.encoded(partFooter, partFooter)
	section, body := s.encoded(partBody, partBody), s.Body.Bytes()
	switch kind := s.Body.Kind(); {
	case kind == wire.KindBinary && s.BodyKind == wire.DescValue:
		e.Form = message.BodyBinary
	case kind == wire.KindBinary && s.bodies == 1:
		e.Form = message.BodyData
	case kind == wire.KindString && utf8.Valid(body):
		e.Form = message.BodyString
	default:
		return e, section
	}
	_, size := wire.PeekDescriptor(section)
	e.Descriptor, e.Wide = section[:size], len(section)-size-len(body) > 2 // a code and one byte of size
	return e, body
}

// derivation holds the AMQP 0-9-1 properties that follow from a message's sections.
type derivation struct {
	field.Properties
	fields [PropertyFields]wire.Value // of the properties section
	table  tableWriter
	text   []byte // holds the properties that do not alias the sections
}

// reset prepares for the next message, and drops the references to the last one's buffer.
func (d *derivation) reset() { *d = derivation{table: tableWriter{b: d.table.b[:0]}, text: d.text[:0]} }

// header converts the header section.
func (d *derivation) header(list wire.Value) error {
	var h [HeaderFields]wire.Value
	list.Fields(h[:])
	durable, hasDurable := h[Durable].Bool()
	priority, hasPriority := h[Priority].Uint()
	ttl, hasTTL := h[TTL].Uint()
	for i, valid := range [...]bool{hasDurable, hasPriority && priority <= math.MaxUint8, hasTTL && ttl <= math.MaxUint32} {
		if !valid && !h[i].IsNull() {
			return fmt.Errorf("%w: field %d of the message's header has the wrong type", wire.ErrMalformed, i+1)
		}
	}
	d.Flags |= field.HasDeliveryMode
	d.DeliveryMode = transient
	if durable {
		d.DeliveryMode = persistent
	}
	if hasPriority {
		d.Flags |= field.HasPriority
		d.Priority = uint8(priority)
	}
	if hasTTL {
		d.set(field.HasExpiration, &d.Expiration, d.keep(strconv.AppendUint(d.text, ttl, 10)))
	}
	return nil
}

// derive converts the sections that are stored.
func (d *derivation) derive(s *Sections, form message.BodyForm) error {
	for key, v := range s.MessageAnnotations.Entries() {
		name, _ := key.Text()
		if err := d.annotation(name, v); err != nil {
			return err
		}
	}
	if !s.Properties.IsNull() {
		if err := d.properties(s.Properties); err != nil {
			return err
		}
	}
	for key, v := range s.ApplicationProperties.Entries() {
		if name := key.Bytes(); string(name) != headerCC && string(name) != headerBCC { // they would route the message
			d.table.entry(key, v)
		}
	}
	d.Headers = d.table.b
	if len(d.Headers) > 0 {
		d.Flags |= field.HasHeaders
	}
	if form == message.BodyEncoded {
		d.set(field.HasType, &d.Type, typeEncoded)
	}
	return nil
}

func (d *derivation) annotation(name []byte, v wire.Value) error {
	switch string(name) {
	case annotationCC:
		valid := v.Kind() == wire.KindList
		for key := range v.Elements() {
			valid = valid && key.Kind() == wire.KindString
		}
		if !valid {
			return fmt.Errorf("%w: bad value for 'x-cc' message-annotation: expected a list of strings", ErrInvalidField)
		}
		d.table.field([]byte(headerCC), v)
	case annotationType:
		d.setText(field.HasType, &d.Type, v)
	case annotationDeaths:
		d.table.deaths(v)
	default:
		d.table.annotation(name, v)
	}
	return nil
}

func (d *derivation) properties(list wire.Value) error {
	f := &d.fields
	list.Fields(f[:])
	// A user-id is never omitted like other properties: it would escape the broker's check.
	user := f[UserID].Bytes()
	if !f[UserID].IsNull() && f[UserID].Kind() != wire.KindBinary || len(user) > field.MaxName {
		return fmt.Errorf("%w: user-id must be a binary of at most %d bytes", ErrInvalidField, field.MaxName)
	}
	if len(user) > 0 {
		d.set(field.HasUserID, &d.UserID, user)
	}
	d.setID(field.HasMessageID, &d.MessageID, f[MessageID], "x-message-id")
	d.setID(field.HasCorrelationID, &d.CorrelationID, f[CorrelationID], "x-correlation-id")
	d.setText(field.HasContentType, &d.ContentType, f[ContentType])
	d.setText(field.HasContentEncoding, &d.ContentEncoding, f[ContentEncoding])
	d.setText(field.HasAppID, &d.AppID, f[GroupID])
	if ms, ok := f[CreationTime].Timestamp(); ok && ms >= 0 {
		d.Flags |= field.HasTimestamp
		d.Timestamp = uint64(ms / 1000)
	}
	if queue, ok := bytes.CutPrefix(f[ReplyTo].Bytes(), []byte(queuePrefix)); !ok {
		d.setText(field.HasReplyTo, &d.ReplyTo, f[ReplyTo])
	} else if text, ok := appendUnescaped(d.text, queue); ok {
		d.set(field.HasReplyTo, &d.ReplyTo, d.keep(text))
	}
	return nil
}

// keep takes d.text with something appended, and returns what was appended.
func (d *derivation) keep(text []byte) (added []byte) {
	added, d.text = text[len(d.text):], text
	return added
}

// set sets a property, unless s is too long for it.
func (d *derivation) set(flag uint16, property *[]byte, s []byte) {
	if len(s) <= field.MaxName {
		d.Flags |= flag
		*property = s
	}
}

func (d *derivation) setText(flag uint16, property *[]byte, v wire.Value) {
	if s, ok := v.Text(); ok {
		d.set(flag, property, s)
	}
}

// setID converts a message's or correlation id. One that is no short text becomes the given header.
func (d *derivation) setID(flag uint16, property *[]byte, v wire.Value, header string) {
	switch n, isNumber := v.Uint(); {
	case isNumber:
		d.set(flag, property, d.keep(strconv.AppendUint(d.text, n, 10)))
	case v.Kind() == wire.KindUUID:
		d.set(flag, property, d.keep(appendURN(d.text, v.Bytes())))
	case v.Kind() == wire.KindBinary:
		d.table.b = d.table.b.AppendValue(header, field.Value{Tag: field.TagBytes, Raw: v.Bytes()})
	case len(v.Bytes()) > field.MaxName:
		d.table.field([]byte(header), v)
	default:
		d.setText(flag, property, v)
	}
}
