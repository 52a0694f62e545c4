package stomp

import (
	"bytes"
	"slices"
	"strconv"
	"unicode"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// persistent is the delivery mode of persistent:true.
const persistent = 2

// textHeaders name the text properties, in the order of textsOf.
var (
	textHeaders = [...]string{
		"content-type", "content-encoding", "correlation-id", "reply-to", "expiration", "amqp-message-id", "type", "user-id", "app-id",
	}
	textFlags = [...]uint16{
		field.HasContentType, field.HasContentEncoding, field.HasCorrelationID, field.HasReplyTo, field.HasExpiration,
		field.HasMessageID, field.HasType, field.HasUserID, field.HasAppID,
	}
)

func textsOf(p *field.Properties) [len(textHeaders)]*[]byte {
	return [...]*[]byte{
		&p.ContentType, &p.ContentEncoding, &p.CorrelationID, &p.ReplyTo, &p.Expiration, &p.MessageID, &p.Type, &p.UserID, &p.AppID,
	}
}

// readProperties adds the headers of a SEND to p, which then aliases them.
func readProperties(p *field.Properties, h *head) error {
	for _, x := range h.headers {
		switch string(x.name) {
		case "destination", "content-length":
		case "message-id":
			return invalid("Invalid header", "the server sets 'message-id'; use 'amqp-message-id'")
		case "persistent":
			if h.flag("persistent", false) {
				p.Flags, p.DeliveryMode = p.Flags|field.HasDeliveryMode, persistent
			}
		case "priority":
			n, err := strconv.ParseUint(string(x.value), 10, 8)
			if err != nil {
				return badHeader("priority", "a number from 0 to 255")
			}
			p.Flags, p.Priority = p.Flags|field.HasPriority, uint8(n)
		case "timestamp":
			n, err := strconv.ParseUint(string(x.value), 10, 64)
			if err != nil {
				return badHeader("timestamp", "a number of seconds")
			}
			p.Flags, p.Timestamp = p.Flags|field.HasTimestamp, n
		default:
			if err := readText(p, x); err != nil {
				return err
			}
		}
	}
	return nil
}

func readText(p *field.Properties, x header) error {
	switch i := slices.Index(textHeaders[:], string(x.name)); {
	case len(x.name) > field.MaxName:
		return invalid("Invalid header", "a header's name may have at most %d bytes", field.MaxName)
	case i < 0:
		p.Flags |= field.HasHeaders
		p.Headers = p.Headers.AppendValue(string(x.name), field.Value{Tag: field.TagString, Raw: x.value})
	case len(x.value) > field.MaxName:
		return tooLong(textHeaders[i])
	default:
		p.Flags |= textFlags[i]
		*textsOf(p)[i] = x.value
	}
	return nil
}

func tooLong(name string) error {
	return badHeader(name, "at most "+strconv.Itoa(field.MaxName)+" bytes long")
}

// appendProperties appends encoded properties as the headers of a MESSAGE. The outbox is locked.
func (c *connection) appendProperties(b, encoded []byte) []byte {
	var p field.Properties
	if p.Parse(encoded) != nil {
		return b
	}
	if p.Flags&field.HasReplyTo != 0 && kindOf(p.ReplyTo) == "" { // it names a queue, as AMQP clients expect
		c.text = append(append(c.text[:0], toReply...), p.ReplyTo...)
		p.ReplyTo = c.text
	}
	for i, text := range textsOf(&p) {
		if p.Flags&textFlags[i] != 0 {
			b = appendHeader(b, textHeaders[i], *text)
		}
	}
	if p.DeliveryMode == persistent {
		b = append(b, "persistent:true\n"...)
	}
	if p.Flags&field.HasPriority != 0 {
		b = appendNumber(b, "priority", uint64(p.Priority))
	}
	if p.Flags&field.HasTimestamp != 0 {
		b = appendNumber(b, "timestamp", p.Timestamp)
	}
	for name, v := range p.Headers.All() {
		if !isTaken(&p, name) {
			c.text = message.AppendText(c.text[:0], v)
			b = appendHeader(b, name, c.text)
		}
	}
	c.text = reuse(c.text)
	return b
}

// isTaken reports whether a publisher's header would pass for one of the server's, or repeat a
// property. Some clients trim names, and some let the last of repeated headers win.
func isTaken(p *field.Properties, name []byte) bool {
	name = bytes.TrimFunc(name, func(r rune) bool { return r <= ' ' || r == '\uFEFF' || unicode.IsSpace(r) })
	switch string(name) {
	case "subscription", "destination", "message-id", "redelivered", "ack", "content-length", "user-id":
		return true
	case "persistent":
		return p.DeliveryMode == persistent
	case "priority":
		return p.Flags&field.HasPriority != 0
	case "timestamp":
		return p.Flags&field.HasTimestamp != 0
	}
	i := slices.Index(textHeaders[:], string(name))
	return i >= 0 && p.Flags&textFlags[i] != 0
}
