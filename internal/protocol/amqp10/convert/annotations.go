package convert

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// The annotations and headers that have a meaning in RabbitMQ.
const (
	annotationCC         = "x-cc"
	annotationType       = "x-basic-type"
	annotationExchange   = "x-exchange"
	annotationRoutingKey = "x-routing-key"
	annotationDeaths     = "x-opt-deaths"

	headerCC     = "CC"
	headerBCC    = "BCC"
	headerDeaths = "x-death"
)

// MergeAnnotations returns a delivery's Annotations with those of a modified outcome added. The
// result is old itself if update is null or empty. The caller limits its size. A key that does not
// start with "x-" is reserved (§3.2.10), and fails with ErrInvalidField.
func MergeAnnotations(old []byte, update wire.Value) ([]byte, error) {
	if update.Len() == 0 {
		return old, nil
	}
	var m mapBuilder
	m.addStored(old)
	for key, v := range update.Entries() {
		name, _ := key.Text()
		if !message.IsAnnotation(name) {
			return nil, fmt.Errorf("%w: the annotation %.64q of a modified outcome must start with x-", ErrInvalidField, name)
		}
		m.b = v.Append(m.symbol(string(name)))
	}
	var headers tableWriter
	for key, v := range wire.ValueOf(m.flush(nil)).Entries() {
		start := len(headers.b)
		headers.annotation(key.Bytes(), v)
		header, ok := headers.b[start:].Get(string(key.Bytes()))
		if !ok || !bytes.Equal(appendValue(nil, header), v.Append(nil)) {
			m.add(key, v)
		}
	}
	exact := m.flush(nil)
	if _, _, err := wire.Parse(exact); err != nil { // several updates may exceed a limit together
		return nil, fmt.Errorf("merging annotations: %w", err)
	}
	return message.EncodeAnnotations(headers.b, exact), nil
}

// addStored adds the annotations in a result of MergeAnnotations, and ignores other input.
func (m *mapBuilder) addStored(annotations []byte) {
	headers, encoded := message.ParseAnnotations(annotations)
	exact, _, err := wire.Parse(encoded)
	if err != nil {
		return
	}
	for name, v := range headers.All() {
		m.addField(name, v, wire.AppendSymbol)
	}
	for key, v := range exact.Entries() {
		if key.Kind() == wire.KindSymbol && message.IsAnnotation(key.Bytes()) {
			m.add(key, v)
		}
	}
}

// annotation adds an annotation as a header, unless AMQP 0-9-1 shows that information elsewhere.
func (w *tableWriter) annotation(name []byte, v wire.Value) {
	switch string(name) {
	case annotationExchange, annotationRoutingKey, headerDeaths:
	default:
		if message.IsAnnotation(name) && !bytes.HasPrefix(name, []byte("x-basic-")) {
			w.field(name, v)
		}
	}
}

// deaths adds the x-opt-deaths of a republished dead letter as x-death.
func (w *tableWriter) deaths(history wire.Value) {
	w.name([]byte(headerDeaths))
	array := w.begin(field.TagArray)
	for death := range history.Elements() {
		table := w.begin(field.TagTable)
		for key, v := range death.Entries() {
			switch string(key.Bytes()) {
			case "last-time":
			case "first-time":
				w.field([]byte("time"), v)
			case "ttl":
				ms, _ := v.Uint()
				w.b = w.b.AppendString("original-expiration", strconv.FormatUint(ms, 10))
			default:
				w.entry(key, v)
			}
		}
		w.end(table)
	}
	w.end(array)
}

// addDeaths adds the annotations of a dead letter.
func (e *Encoder) addDeaths(history []deadletter.Death) {
	first, _ := message.FirstDeath(history)
	b := e.scratch[:0]
	for i, d := range history {
		var start int
		b, start = wire.BeginMap(b)
		if ttl, ok := e.ttl(); ok && i == first {
			b = wire.AppendUint(wire.AppendSymbol(b, "ttl"), ttl)
		}
		b = wire.AppendString(wire.AppendSymbol(b, "queue"), d.Queue)
		b = wire.AppendSymbol(wire.AppendSymbol(b, "reason"), d.Reason)
		b = wire.AppendUlong(wire.AppendSymbol(b, "count"), uint64(d.Count))
		b = wire.AppendTimestamp(wire.AppendSymbol(b, "first-time"), d.Time)
		b = wire.AppendTimestamp(wire.AppendSymbol(b, "last-time"), d.Time) // the history has no other time
		b = wire.AppendString(wire.AppendSymbol(b, "exchange"), d.Exchange)
		b = wire.AppendStringArray(wire.AppendSymbol(b, "routing-keys"), d.Keys...)
		b = wire.Finish(b, start)
	}
	m := &e.entries
	e.scratch, m.b = b, wire.AppendMapArray(m.symbol(annotationDeaths), b)
	m.addDeath("x-first-death-", &history[first])
	m.addDeath("x-last-death-", &history[0])
}

func (m *mapBuilder) addDeath(prefix string, d *deadletter.Death) {
	m.b = wire.AppendString(m.symbol(prefix+"queue"), d.Queue)
	m.b = wire.AppendString(m.symbol(prefix+"reason"), d.Reason)
	m.b = wire.AppendString(m.symbol(prefix+"exchange"), d.Exchange)
}
