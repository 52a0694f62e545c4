package deadletter

import (
	"encoding/json"

	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Where a dead letter goes, by RabbitMQ's rules: the dead-letter exchange is
// given the message's headers, and the queue's dead-letter key or, if it has
// none, the keys that the message was published with, those in its CC and BCC
// headers too.

// headerCC is the field of the headers table that names further routing keys.
const headerCC = "CC"

// maxFieldName is the longest name in a headers table, in bytes.
const maxFieldName = 255

// Address is what a dead letter is routed by.
type Address struct {
	// Key is the routing key; Copies and Blind are the CC and BCC keys.
	Key     []byte
	Copies  []string
	Blind   []string
	Headers route.Table
}

// AddressOf returns what a record was routed by when it came to a queue.
func AddressOf(r *record.Record, history []Death, queue string) Address {
	a := Address{Headers: headersOf(r)}
	var ok bool
	if a.Key, ok = r.Headers.Get(HeaderRoutingKey); !ok {
		a.Key = []byte(queue)
	}
	for i := range history {
		if history[i].Rekeyed {
			return a
		}
	}
	if _, ok := r.Headers.Get(HeaderProperties); !ok {
		return a // a field of that name is another protocol's
	}
	if cc, ok := a.Headers.Lookup(headerCC); ok {
		for e := range cc.Elements() {
			if key, ok := e.Text(); ok {
				a.Copies = append(a.Copies, key)
			}
		}
	}
	if value, ok := r.Headers.Get(HeaderBlindCopies); ok && json.Unmarshal(value, &a.Blind) != nil {
		a.Blind = nil // a foreign header of that name
	}
	return a
}

// headersOf returns the headers table of a record: what AMQP's publisher gave it,
// or what AMQP's readers would see of another protocol's headers.
func headersOf(r *record.Record) route.Table {
	if encoded, ok := r.Headers.Get(HeaderProperties); ok {
		return tableIn(encoded)
	}
	var t route.Table
	for name, value := range r.Headers.All() {
		if string(name) != HeaderDeaths && !record.InternalHeader(name) && len(name) <= maxFieldName {
			t = route.AppendText(t, string(name), string(value))
		}
	}
	return t
}

// properties are AMQP's, of which the headers table can be routed by.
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
// capped or ignored, or level if it has none.
func PriorityOf(r *record.Record, level uint8) uint8 {
	encoded, _ := r.Headers.Get(HeaderProperties)
	var p properties
	if p.Parse(encoded) != nil || p.Flags&amqpdata.HasPriority == 0 {
		return level
	}
	return p.Priority
}
