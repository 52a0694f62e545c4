package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

// message is a record as pages show it.
type message struct {
	Vhost, Queue string
	Partition    int32
	Offset       int64
	Time         int64  // ms since the Unix epoch
	Key          string // else what its sender calls it
	Preview      string
	// Size is that of the value, in bytes. Null says that there is none.
	Size int
	Null bool
	// As is how the value is shown: JSON, text, hex or by a schema; Cut that it is longer than that.
	As     string
	Tokens []token
	Raw    string
	Cut    bool
	// Misfit says why the schema could not decode the value.
	Misfit string
	// Headers are those that the sender gave, Properties what a protocol has added.
	Headers, Properties []pair
	Protocol            string

	key string // the record's own
	hex string // the value, if it is no text
}

type pair struct{ Name, Value string }

// ID names the record in addresses.
func (m *message) ID() string { return fmt.Sprintf("%d/%d", m.Partition, m.Offset) }

// Binary reports whether the value is other bytes than the text that is shown.
func (m *message) Binary() bool { return m.As != "JSON" && m.As != "text" }

// token is a piece of a payload: its kind is that of console.css.
type token struct{ Kind, Text string }

// newMessage describes a record; with whole set all of its value.
func newMessage(q *queues.Queue, rec *record.Record, whole bool) *message {
	m := &message{
		Vhost: q.Tenant(), Queue: q.Name(), Partition: q.Partition().Number(), Offset: int64(rec.Offset), Time: rec.Timestamp,
		Key: shown(rec.Key, maxPreview), Size: len(rec.Value), Null: rec.Value == nil,
	}
	for _, name := range []string{"message-id", "correlation-id"} {
		if id, ok := rec.Headers.Get(name); ok && m.Key == "" {
			m.Key = shown(id, maxPreview)
		}
	}
	m.Preview, m.key = preview(rec.Value), string(rec.Key)
	if whole {
		m.decode(rec.Value)
		m.describe(rec)
	}
	return m
}

// preview writes the beginning of a value on one line.
func preview(value []byte) string {
	return strings.Join(strings.Fields(shown(value, maxPreview)), " ")
}

// shown writes bytes as text, or in hex if they are none.
func shown(b []byte, most int) string {
	cut := b
	if len(b) > most {
		cut = b[:most]
		for i := 0; i < utf8.UTFMax && len(cut) > 0 && !utf8.Valid(cut); i++ {
			cut = cut[:len(cut)-1]
		}
	}
	if !isText(cut) {
		return hex.EncodeToString(b[:min(len(b), most/2)])
	}
	return string(cut)
}

// isText reports whether b is UTF-8 without control characters, but for white space and
// the escape of coloured logs.
func isText(b []byte) bool {
	return utf8.Valid(b) && !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' && strings.IndexByte("\t\n\r\x1b", c) < 0 })
}

// decode shows the value as what it is.
func (m *message) decode(value []byte) {
	if m.Cut = len(value) > maxPayload; m.Cut {
		value = value[:maxPayload]
	}
	text := bytes.TrimSpace(value)
	switch {
	case len(text) > 0 && (text[0] == '{' || text[0] == '[') && json.Valid(text):
		m.As, m.Raw, m.Tokens = "JSON", string(value), pretty(text)
	case isText(value):
		m.As, m.Raw, m.Tokens = "text", string(value), []token{{"", string(value)}}
	default:
		m.As, m.Tokens, m.hex = "hex", []token{{"", hex.Dump(value)}}, hex.EncodeToString(value)
	}
}

// pretty puts valid JSON on lines without touching its values: 9007199254740993 stays
// exact.
func pretty(text []byte) (out []token) {
	add := func(kind, s string) {
		if n := len(out); n > 0 && out[n-1].Kind == kind && len(out[n-1].Text) < maxPreview { // joining copies
			out[n-1].Text += s
			return
		}
		out = append(out, token{kind, s})
	}
	deep := 0
	line := func() { add("", "\n"+strings.Repeat("  ", min(deep, maxIndent))) }
	for len(text) > 0 {
		t, rest := nextToken(text)
		rest = bytes.TrimLeft(rest, " \t\r\n")
		switch c := t[0]; {
		case c == '{' || c == '[':
			add("", string(c))
			if len(rest) > 0 && rest[0] != c+2 { // the closing ones are two further
				deep++
				line()
			} else if len(rest) > 0 {
				add("", string(rest[0]))
				rest = bytes.TrimLeft(rest[1:], " \t\r\n")
			}
		case c == '}' || c == ']':
			deep--
			line()
			add("", string(c))
		case c == ',':
			add("", ",")
			line()
		case c == ':':
			add("", ": ")
		case len(rest) > 0 && rest[0] == ':':
			add("k", string(t))
		default:
			add("v", string(t))
		}
		text = rest
	}
	return out
}

// nextToken cuts the first token off valid JSON.
func nextToken(text []byte) (t, rest []byte) {
	end := 1
	switch c := text[0]; {
	case c == '"':
		for ; text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end++
	case strings.IndexByte("{}[],:", c) < 0:
		for end < len(text) && strings.IndexByte("{}[],: \t\r\n", text[end]) < 0 {
			end++
		}
	}
	return text[:end], text[end:]
}

// ownHeaders are those that a protocol or the broker has added: they are shown by what they
// mean.
var ownHeaders = []string{
	deadletter.HeaderDeaths, deadletter.HeaderExchange, deadletter.HeaderRoutingKey, deadletter.HeaderProperties, deadletter.HeaderBlindCopies,
	"sqs.types", "sqs.deduplication-id", "sqs.trace", "sqs.sender",
}

// describe sorts the headers into those of the sender and what a protocol says.
func (m *message) describe(rec *record.Record) {
	var p wire.Properties
	encoded, ofAMQP := rec.Headers.Get(deadletter.HeaderProperties)
	ofAMQP = ofAMQP && p.Parse(encoded) == nil
	m.Protocol = "Kafka, Kinesis or the console" // none of them adds a header
	if ofAMQP {
		m.Protocol = "AMQP"
	}
	for name, value := range rec.Headers.All() {
		switch key := string(name); {
		case key == record.HeaderSQSNamedTypes: // repeats sqs.types
		case strings.HasPrefix(key, "sqs."):
			m.Protocol = "SQS"
			m.Properties = append(m.Properties, pair{strings.TrimPrefix(key, "sqs."), shown(value, maxPayload)})
		case strings.HasPrefix(key, "redis."):
			m.Protocol = "Redis"
		case slices.Contains(ownHeaders, key):
			if key == deadletter.HeaderExchange || key == deadletter.HeaderRoutingKey {
				m.Properties = append(m.Properties, pair{strings.TrimPrefix(key, "amqp."), shown(value, maxPayload)})
			}
		case ofAMQP && isProperty(&p, key):
			m.Properties = append(m.Properties, pair{key, shown(value, maxPayload)})
		default:
			m.Headers = append(m.Headers, pair{key, shown(value, maxPayload)})
		}
	}
	if ofAMQP && p.Flags&wire.HasDeliveryMode != 0 {
		m.Properties = append(m.Properties, pair{"delivery-mode", map[bool]string{true: "2, persistent", false: "1, transient"}[p.DeliveryMode == 2]})
	}
	if ofAMQP && p.Flags&wire.HasExpiration != 0 {
		m.Properties = append(m.Properties, pair{"expiration", string(p.Expiration) + " ms"})
	}
}

// isProperty reports whether a header of this name is one of AMQP's properties, and no
// entry of the headers table.
func isProperty(p *wire.Properties, name string) bool {
	flag, ok := map[string]uint16{
		"content-type": wire.HasContentType, "content-encoding": wire.HasContentEncoding, "correlation-id": wire.HasCorrelationID,
		"reply-to": wire.HasReplyTo, "message-id": wire.HasMessageID, "type": wire.HasType, "user-id": wire.HasUserID, "app-id": wire.HasAppID,
		"priority": wire.HasPriority, "timestamp": wire.HasTimestamp,
	}[name]
	return ok && p.Flags&flag != 0
}

// again returns the fields of a form that writes the message anew.
func (m *message) again() map[string]string {
	f := map[string]string{"key": m.key, "value": m.Raw, "as": "text"}
	switch {
	case m.Null:
		f["as"] = "null"
	case m.Binary():
		f["as"], f["value"] = "hex", m.hex
	}
	for _, h := range m.Headers {
		f["headers"] += h.Name + ": " + strings.ReplaceAll(h.Value, "\n", " ") + "\n"
	}
	return f
}
