package message

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// The broker records why a message was dead-lettered in an internal header
// (deadletter.HeaderDeaths). AMQP clients see that history in the headers table, as in
// RabbitMQ: x-death, an array with the latest entry first, and x-first-death-* and
// x-last-death-*.
//
// A client that republishes a dead letter sends x-death along, and may use it to count retries.
// Its counts are therefore continued, as in RabbitMQ 3 (4 resets them), but only in the
// delivered headers.

const (
	fieldDeaths        = "x-death"
	fieldFirst         = "x-first-death-"
	fieldLast          = "x-last-death-"
	fieldDeliveryCount = "x-delivery-count"
	fieldCC            = "CC"
)

// deathFields are the fields of a headers table that hold the dead-letter history.
var deathFields = [...]string{
	fieldDeaths, fieldFirst + "reason", fieldFirst + "queue", fieldFirst + "exchange",
	fieldLast + "reason", fieldLast + "queue", fieldLast + "exchange",
}

// annotate writes a message's dead-letter history and requeue count into its properties.
// Properties that cannot be parsed are left unchanged.
func (c *Converter) annotate(m *Message, history []deadletter.Death, returned int32) {
	var p field.Properties
	if p.Parse(m.Properties) != nil {
		return
	}
	t := p.Headers.Without(nil, fieldDeliveryCount)
	if len(history) > 0 {
		t = appendDeaths(t, &p, history)
		p.Flags &^= field.HasExpiration // dead letters lose their expiration
	}
	if returned > 0 {
		t = t.AppendInt(fieldDeliveryCount, int64(returned))
	}
	p.Headers = t
	p.Flags |= field.HasHeaders
	c.encoded = p.AppendTo(c.encoded[:0])
	m.Properties = c.encoded
}

// appendDeaths appends the dead-letter history to the table t, which the caller must own. The
// CC keys are listed among the routing keys of the first x-death entry, and the CC header is
// removed if dead-lettering replaced the routing key.
func appendDeaths(t field.Table, p *field.Properties, history []deadletter.Death) field.Table {
	first, rekeyed := FirstDeath(history)
	earlier := earlierDeaths(t)
	republished := earlier != nil
	for _, name := range deathFields {
		if _, ok := t.Get(name); ok && !(republished && strings.HasPrefix(name, fieldFirst)) {
			t = t.Without(nil, name)
		}
	}
	var deaths field.Array
	for i := range history {
		d := &history[i]
		if old := takeDeath(&earlier, d); old != nil {
			deaths = deaths.Append(field.Value{Tag: field.TagTable, Raw: old})
			continue
		}
		var keys field.Array
		for _, k := range d.Keys {
			keys = keys.Append(field.Value{Tag: field.TagString, Raw: []byte(k)})
		}
		entry := field.Table(nil).AppendInt("count", d.Count).AppendString("reason", d.Reason).AppendString("queue", d.Queue).
			AppendTimestamp("time", d.Time/1000).AppendString("exchange", d.Exchange).AppendArray("routing-keys", keys)
		if i == first && p.Flags&field.HasExpiration != 0 {
			entry = entry.AppendString("original-expiration", string(p.Expiration))
		}
		deaths = deaths.Append(field.Value{Tag: field.TagTable, Raw: entry})
	}
	for _, old := range earlier {
		deaths = deaths.Append(field.Value{Tag: field.TagTable, Raw: old})
	}
	if rekeyed {
		t = t.Without(nil, fieldCC)
	}
	t = t.AppendArray(fieldDeaths, deaths)
	if !republished {
		t = appendDeath(t, fieldFirst, &history[first])
	}
	return appendDeath(t, fieldLast, &history[0])
}

// FirstDeath returns the index of the earliest entry of a history, and whether any entry has
// replaced the routing keys.
func FirstDeath(history []deadletter.Death) (first int, rekeyed bool) {
	first = len(history) - 1
	for i := range history {
		if history[i].Time < history[first].Time {
			first = i
		}
		rekeyed = rekeyed || history[i].Rekeyed
	}
	return first, rekeyed
}

func appendDeath(t field.Table, prefix string, d *deadletter.Death) field.Table {
	return t.AppendString(prefix+"exchange", d.Exchange).AppendString(prefix+"queue", d.Queue).AppendString(prefix+"reason", d.Reason)
}

// earlierDeaths returns the client-supplied x-death entries, or nil. It keeps the first
// entry per queue and reason; a missing count becomes the number of such entries.
func earlierDeaths(t field.Table) (all []field.Table) {
	v, ok := t.Get(fieldDeaths)
	if !ok || v.Tag != field.TagArray {
		return nil
	}
	entries := map[[2]string]int64{}
	for e := range v.Elements() {
		if e.Tag != field.TagTable {
			continue
		}
		key := deathKey(e.Raw)
		entries[key]++
		if entries[key] == 1 {
			all = append(all, e.Raw)
		}
	}
	for i, old := range all {
		if _, ok := old.Get("count"); !ok {
			all[i] = old.Without(nil, "count").AppendInt("count", entries[deathKey(old)])
		}
	}
	return all
}

// deathKey returns the queue and the reason of an entry.
func deathKey(entry field.Table) (key [2]string) {
	for i, name := range [...]string{"queue", "reason"} {
		v, _ := entry.Get(name)
		s, _ := v.Str()
		key[i] = string(s)
	}
	return key
}

// takeDeath removes the client-supplied x-death entry that has d's queue and reason, and
// returns it with d.Count added to its count. It returns nil if there is no such entry.
func takeDeath(earlier *[]field.Table, d *deadletter.Death) field.Table {
	for i, old := range *earlier {
		if deathKey(old) != [2]string{d.Queue, d.Reason} {
			continue
		}
		*earlier = slices.Delete(*earlier, i, i+1)
		count, _ := old.Get("count")
		n, _ := count.Int()
		return old.Without(nil, "count").AppendInt("count", n+d.Count)
	}
	return nil
}
