package message

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file has the two stored forms of AMQP 1.0 (docs/format/message-headers.md). A Kafka client
// can write any header, so readers trust neither.

// TypeEncoded is the type property of a message whose body consists of AMQP 1.0 sections.
const TypeEncoded = "amqp-1.0"

// BodyForm says what the Body of an AMQP 1.0 message holds.
type BodyForm uint8

// The forms of a body. They are stored.
const (
	BodyEncoded BodyForm = iota // whole body sections
	BodyData                    // the bytes of one data section
	BodyBinary                  // the bytes of a binary amqp-value
	BodyString                  // the bytes of a string amqp-value
)

// Envelope is what surrounds the Body of an AMQP 1.0 message, as its publisher encoded it.
type Envelope struct {
	Form BodyForm
	// Wide is set if the body's size took four bytes.
	Wide bool
	// Head is the message annotations, properties and application properties.
	Head []byte
	// Descriptor is the body section up to its value's format code; empty for BodyEncoded.
	Descriptor []byte
	Footer     []byte
}

const wideFlag = 0x80

// Append appends the envelope in the form of Message.Sections.
func (e *Envelope) Append(b []byte) []byte {
	form := byte(e.Form)
	if e.Wide {
		form |= wideFlag
	}
	b = append(append(b, record.Marker...), form)
	return append(appendPart(appendPart(b, e.Head), e.Descriptor), e.Footer...)
}

// Parse splits Message.Sections, and reports whether it could. It does not check the parts.
func (e *Envelope) Parse(b []byte) bool {
	b, ok := bytes.CutPrefix(b, []byte(record.Marker))
	if !ok || len(b) == 0 {
		return false
	}
	e.Form, e.Wide = BodyForm(b[0]&^wideFlag), b[0]&wideFlag != 0
	e.Head, b, ok = cutPart(b[1:])
	if ok {
		e.Descriptor, e.Footer, ok = cutPart(b)
	}
	return ok && e.Form <= BodyString
}

// AppendBodyHead appends the start of the section that body completes. A forwarding program may
// have replaced the body, so the size grows, and a string becomes a binary, where necessary.
func (e *Envelope) AppendBodyHead(b, body []byte) []byte {
	const binary8, string8, wide = 0xa0, 0xa1, 0x10 // AMQP 1.0's format codes
	code := byte(binary8)
	if e.Form == BodyString && utf8.Valid(body) {
		code = string8
	}
	b = append(b, e.Descriptor...)
	if e.Wide || len(body) > math.MaxUint8 {
		return binary.BigEndian.AppendUint32(append(b, code+wide), uint32(len(body)))
	}
	return append(b, code, byte(len(body)))
}

// EncodeAnnotations returns Delivery.Annotations. headers has the annotations for AMQP 0-9-1, and
// exact is an AMQP 1.0 map of those that headers cannot restore.
func EncodeAnnotations(headers field.Table, exact []byte) []byte {
	return append(appendPart([]byte(record.Marker), headers), exact...)
}

// ParseAnnotations reverses EncodeAnnotations, and returns nothing for other input. It does not check
// exact.
func ParseAnnotations(b []byte) (headers field.Table, exact []byte) {
	b, marked := bytes.CutPrefix(b, []byte(record.Marker))
	headers, exact, ok := cutPart(b)
	if !marked || !ok || !headers.Valid() {
		return nil, nil
	}
	for name := range headers.All() {
		if !IsAnnotation(name) {
			return nil, nil
		}
	}
	return headers, exact
}

// IsAnnotation reports whether a header of this name is a message annotation in AMQP 1.0.
func IsAnnotation(name []byte) bool { return len(name) >= 2 && name[0] == 'x' && name[1] == '-' }

func appendPart(b, part []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

func cutPart(b []byte) (part, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n:][:size:size], b[n:][size:], true
}

// translate shows consumers' annotations as headers, and an amqp-value as its encoded section.
func (c *Converter) translate(m *Message, annotations []byte) {
	var e Envelope
	isValue := e.Parse(m.Sections) && (e.Form == BodyBinary || e.Form == BodyString)
	m.Sections = nil
	added, _ := ParseAnnotations(annotations)
	if !isValue && len(added) == 0 {
		return
	}
	var p field.Properties
	if p.Parse(m.Properties) != nil {
		return
	}
	if isValue {
		// The body gets memory of its own: it may be too large to keep, and writers do not copy it.
		m.Body = append(e.AppendBodyHead(nil, m.Body), m.Body...)
		p.Flags |= field.HasType
		p.Type = []byte(TypeEncoded)
	}
	if len(added) > 0 {
		p.Flags |= field.HasHeaders
		p.Headers = overlay(p.Headers, added)
	}
	c.translated = p.AppendTo(c.translated[:0])
	m.Properties = c.translated
}

// overlay returns a new table in which the added fields replace those of the same names.
func overlay(old, added field.Table) (t field.Table) {
	replaced := map[string]bool{}
	for name := range added.All() {
		replaced[string(name)] = true
	}
	for name, v := range old.All() {
		if !replaced[string(name)] {
			t = t.AppendValue(string(name), v)
		}
	}
	return append(t, added...)
}
