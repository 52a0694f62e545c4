package tracing

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode/utf8"

	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// The W3C Trace Context headers. Every protocol stores its headers, attributes or fields as
// record headers, so these are found whichever protocol wrote the message.
const (
	parentHeader = "traceparent"
	stateHeader  = "tracestate"
)

// operation is the first word of a span's name.
type operation string

const (
	store   operation = "store"
	deliver operation = "deliver"
)

// message holds the parts of a record that a span needs.
type message struct {
	parent
	state  string
	offset record.Offset
	size   int
}

type parent struct {
	traceID [16]byte
	spanID  [8]byte
}

// traced extracts the span data from a record. ok is false unless the record belongs to a
// sampled trace.
func traced(r *record.Record) (m message, ok bool) {
	text, _ := r.Headers.Get(parentHeader)
	m.parent, ok = parseParent(text)
	if !ok {
		return m, false
	}
	if state, _ := r.Headers.Get(stateHeader); len(state) <= maxState && utf8.Valid(state) {
		m.state = string(state)
	}
	m.offset, m.size = r.Offset, len(r.Value)
	return m, true
}

// parseParent parses a traceparent header (version-trace-span-flags), and reports whether the
// header is valid and has the sampled flag. Versions after 00 may add fields.
func parseParent(text []byte) (p parent, sampled bool) {
	var version, flags [1]byte
	more := true
	for _, field := range [][]byte{version[:], p.traceID[:], p.spanID[:], flags[:]} {
		n := hex.EncodedLen(len(field))
		more = len(text) > n
		if len(text) < n || more && text[n] != '-' {
			return p, false
		}
		if _, err := hex.Decode(field, text[:n]); err != nil {
			return p, false
		}
		text = text[min(n+1, len(text)):]
	}
	if version[0] == 0xff || version[0] == 0 && more || p.traceID == [16]byte{} || p.spanID == [8]byte{} {
		return p, false
	}
	return p, flags[0]&1 != 0
}

// newSpan creates the span for one message. Attribute names follow OpenTelemetry's messaging
// conventions where those define one.
func newSpan(e *event, topic *shard.Topic, m message) *trace.Span {
	s := &trace.Span{
		TraceId: m.traceID[:], ParentSpanId: m.spanID[:], SpanId: make([]byte, len(m.spanID)), TraceState: m.state,
		Name: string(e.operation) + " " + valid(topic.Name), Kind: trace.Span_SPAN_KIND_SERVER,
		StartTimeUnixNano: uint64(e.start.UnixNano()), EndTimeUnixNano: uint64(e.end.UnixNano()),
		Attributes: []*common.KeyValue{
			text("messaging.system", "polylog"),
			text("messaging.operation.name", string(e.operation)),
			text("messaging.destination.name", topic.Name),
			text("messaging.destination.partition.id", strconv.Itoa(int(e.partition.Number()))),
			number("messaging.message.body.size", int64(m.size)),
			text("messaging.polylog.vhost", topic.Tenant),
			number("messaging.polylog.offset", int64(m.offset)),
		},
	}
	_, _ = rand.Read(s.SpanId) // it never fails
	if e.redelivered {
		yes := &common.AnyValue{Value: &common.AnyValue_BoolValue{BoolValue: true}}
		s.Attributes = append(s.Attributes, &common.KeyValue{Key: "messaging.polylog.redelivered", Value: yes})
	}
	return s
}

// valid replaces invalid UTF-8 in a name, because Protobuf strings must be valid UTF-8.
func valid(name string) string { return strings.ToValidUTF8(name, "\uFFFD") }

func text(key, value string) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: valid(value)}}}
}

func number(key string, value int64) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: value}}}
}
