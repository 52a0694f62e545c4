package deadletter

import (
	"encoding/json"

	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Dead letters are routed by RabbitMQ's rules. The dead-letter exchange receives the message's
// headers and the queue's dead-letter routing key. If the queue has no such key, the message's
// original routing keys are used, including those in its CC and BCC headers.

// headerCC is the field of the headers table that names further routing keys.
const headerCC = "CC"

// maxFieldName is the longest name in a headers table, in bytes.
const maxFieldName = 255

// Address holds the routing keys and headers by which a dead letter is routed.
type Address struct {
	// Key is the routing key; Copies and Blind are the CC and BCC keys.
	Key     []byte
	Copies  []string
	Blind   []string
	Headers route.Table
}

// AddressOf returns the routing keys and headers with which a record reached a queue.
func AddressOf(r *record.Record, history []Death, queue string) Address {
	a := Address{Headers: headersOf(r)}
	var ok bool
	a.Key, ok = r.Headers.Get(HeaderRoutingKey)
	if !ok {
		a.Key = []byte(queue)
	}
	for i := range history {
		if history[i].Rekeyed {
			return a
		}
	}
	if _, ok := r.Headers.Get(HeaderProperties); !ok {
		return a // CC and BCC have no meaning in other protocols
	}
	if cc, ok := a.Headers.Lookup(headerCC); ok {
		for e := range cc.Elements() {
			if key, ok := e.Text(); ok {
				a.Copies = append(a.Copies, key)
			}
		}
	}
	if value, ok := r.Headers.Get(HeaderBlindCopies); ok && json.Unmarshal(value, &a.Blind) != nil {
		a.Blind = nil // an unrelated header with the same name
	}
	return a
}

// headersOf returns a record's AMQP headers table: the one that an AMQP publisher set, or
// another protocol's headers as an AMQP consumer would see them.
func headersOf(r *record.Record) route.Table {
	if encoded, ok := r.Headers.Get(HeaderProperties); ok {
		return tableIn(encoded)
	}
	var t route.Table
	for name, value := range r.Headers.All() {
		if string(name) != HeaderDeaths && !record.HiddenHeader(name, value) && len(name) <= maxFieldName {
			t = route.AppendText(t, string(name), string(value))
		}
	}
	return t
}

// properties are AMQP message properties whose headers are parsed as a route.Table.
type properties = amqpdata.Properties[route.Table]

// tableIn returns the headers table within AMQP's encoded properties, nil if there
// is none.
func tableIn(encoded []byte) route.Table {
	var p properties
	if p.Parse(encoded) != nil {
		return nil
	}
	return p.Headers
}

// PriorityOf returns a dead letter's priority: the message's own, which its queue may have
// capped or ignored, or the given fallback if it has none.
func PriorityOf(r *record.Record, fallback uint8) uint8 {
	encoded, _ := r.Headers.Get(HeaderProperties)
	var p properties
	if p.Parse(encoded) != nil || p.Flags&amqpdata.HasPriority == 0 {
		return fallback
	}
	return p.Priority
}
