package message

import (
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// withChanges handles a record that was published over AMQP with the properties p and modified
// later, for example by a Kafka program that forwarded it. It returns p, encoded, with the
// record's key and its added or changed headers merged in, or nil if nothing changed. c.headers
// must hold the record headers that the original publish stored.
func (c *Converter) withChanges(p field.Properties, r *record.Record) []byte {
	type header struct{ name, value string }
	published := make(map[header]bool, c.headers.Len())
	for name, value := range c.headers.All() {
		published[header{string(name), string(value)}] = true
	}
	// Headers that the publisher set keep their names, even reserved ones, unless the record
	// has a key, which needs the header name "key".
	escape := true
	for name := range p.Headers.All() {
		escape = escape && (r.Key != nil || !reservedEntry(name))
	}
	var added field.Table
	changed := r.Key != nil
	for name, value := range r.Headers.All() {
		switch string(name) {
		case headerExchange, headerRoutingKey, deadletter.HeaderDeaths:
			continue
		}
		if record.HiddenHeader(name, value) || published[header{string(name), string(value)}] {
			continue
		}
		changed = true
		if !setProperty(&p, name, value) {
			added = appendHeader(added, entryName(name, escape), value)
		}
	}
	if !changed {
		return nil
	}
	replaced := map[string]bool{}
	for name := range added.All() {
		replaced[string(name)] = true
	}
	t := c.table[:0]
	if r.Key != nil {
		t = t.AppendValue(fieldKey, textValue(r.Key))
	}
	for name, v := range p.Headers.All() {
		if shown := entryName(name, escape); !replaced[shown] && len(shown) <= field.MaxName {
			t = t.AppendValue(shown, v)
		}
	}
	t = append(t, added...)
	c.table = t
	if len(t) > 0 {
		p.Flags |= field.HasHeaders
		p.Headers = t
	}
	c.encoded = p.AppendTo(c.encoded[:0])
	return c.encoded
}

// setProperty copies a header's value to the string property with the same name, and reports
// whether it did. Only a property that the message already has is set, except for the content
// type.
func setProperty(p *field.Properties, name, value []byte) bool {
	for _, f := range textProperties(p) {
		if f.name == string(name) && len(value) <= field.MaxName && (p.Flags|field.HasContentType)&f.flag != 0 {
			p.Flags |= f.flag
			*f.text = value
			return true
		}
	}
	return false
}
