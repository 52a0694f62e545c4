package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// message is a record as pages show it.
type message struct {
	Vhost, Queue string
	Partition    int32
	Offset       int64
	Time         int64  // ms since the Unix epoch
	Key          string // without a key, the message id or correlation id
	Preview      string
	// Size is the value's size in bytes. Null is set if the value is null.
	Size int
	Null bool
	// keyDecoded is set if the key is shown as the JSON of a registered schema.
	keyDecoded bool
	// InFlight is set if a consumer holds the message.
	InFlight bool
	// State says what has become of a message that a search has found. Unread is set if the search
	// knows only its position.
	State  string
	Unread bool
	// As is the display format: JSON, text, hex or a schema's format. Cut is set if the value
	// is truncated.
	As     string
	Tokens []token
	Raw    string
	Cut    bool
	// Schema is the registered schema that the value names, or nil. SchemaVersion is one of its
	// versions, if possible in the topic's own subject.
	Schema        *subject.Schema
	SchemaVersion subject.VersionName
	// Misfit says why the schema could not decode the value.
	Misfit string
	// Headers were set by the sender. Properties were added by a protocol.
	Headers, Properties []pair
	Protocol            string

	key string // the record's actual key
	hex string // the value in hex, if it is not text
}

type pair struct{ Name, Value string }

func pairsOf(fields []browse.Field) (all []pair) {
	for _, f := range fields {
		all = append(all, pair{f.Name, shown(f.Value, maxPayload)})
	}
	return all
}

// ID identifies the record in URLs, as partition/offset.
func (m *message) ID() string { return fmt.Sprintf("%d/%d", m.Partition, m.Offset) }

// Binary reports whether the displayed text is an encoding of the value rather than the value
// itself.
func (m *message) Binary() bool { return m.As != "JSON" && m.As != "text" }

// token is a highlighted piece of a payload. Kind is a class in console.css.
type token struct{ Kind, Text string }

// newMessage describes a record. If the parameter whole is set, it includes the full value, not
// only a preview.
func newMessage(q *browse.Log, rec *record.Record, whole bool) *message {
	m := &message{
		Vhost: q.Vhost(), Queue: q.Name(), Partition: q.Number(), Offset: int64(rec.Offset), Time: rec.Timestamp,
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
		e := browse.EnvelopeOf(rec)
		m.Protocol, m.Headers, m.Properties = e.Protocol, pairsOf(e.Headers), pairsOf(e.Properties)
	}
	return m
}

// preview formats the start of a value as one line.
func preview(value []byte) string {
	return strings.Join(strings.Fields(withoutColours(shown(value, maxPreview))), " ")
}

// colourCode matches a terminal's control sequence, also one that was cut off.
var colourCode = regexp.MustCompile(`\x1b(\[[0-9;]*[A-Za-z]?)?`)

// withoutColours removes the colour codes that loggers put into error texts.
func withoutColours(text string) string { return colourCode.ReplaceAllString(text, "") }

// shown formats bytes as text, or as hex if they are not text.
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

// isText reports whether b is UTF-8 without control characters, other than white space and ANSI
// escapes.
func isText(b []byte) bool {
	return utf8.Valid(b) && !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' && strings.IndexByte("\t\n\r\x1b", c) < 0 })
}

// decode detects the value's format and prepares it for display.
func (m *message) decode(value []byte) {
	m.Cut = len(value) > maxPayload
	if m.Cut {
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

// pretty indents valid JSON without parsing its values, so 9007199254740993 stays exact.
func pretty(text []byte) (out []token) {
	add := func(kind, s string) {
		if n := len(out); n > 0 && out[n-1].Kind == kind && len(out[n-1].Text) < maxPreview { // bounded, because concatenation copies
			out[n-1].Text += s
			return
		}
		out = append(out, token{kind, s})
	}
	deep := 0
	line := func() { add("", "\n"+strings.Repeat("  ", min(deep, maxIndent))) }
	for len(text) > 0 {
		t, rest := inspect.NextToken(text)
		rest = bytes.TrimLeft(rest, " \t\r\n")
		switch c := t[0]; {
		case c == '{' || c == '[':
			add("", string(c))
			if len(rest) > 0 && rest[0] != c+2 { // in ASCII, the closing bracket is c+2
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

// again returns the form fields with which the message can be published again.
func (m *message) again() map[string]string {
	f := map[string]string{"key": m.key, "value": m.Raw, "as": "text"}
	switch {
	case m.Null:
		f["as"] = "null"
	case m.Binary():
		f["as"], f["value"] = "hex", m.hex
	case m.keyDecoded: // "text" would not encode the key again
		f["as"] = ""
	}
	for _, h := range m.Headers {
		f["headers"] += h.Name + ": " + strings.ReplaceAll(h.Value, "\n", " ") + "\n"
	}
	return f
}
