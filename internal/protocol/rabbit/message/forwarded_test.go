package message

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// AMQP consumers see the changes that a Kafka program made to a message's record.
func TestForwardedMessages(t *testing.T) {
	p := field.Properties{
		Flags: field.HasHeaders | field.HasCorrelationID, CorrelationID: []byte("c"),
		Headers: field.Table(nil).AppendBool("flag", true).AppendString("trace", "1").AppendString("key", "own"),
	}
	for _, x := range []struct {
		key     []byte
		changes map[string]string // new values for the record's headers
		first   string            // a header before all others
		want    string
	}{
		{want: `c [flag:t="\x01" trace:S="1" key:S="own"]`},
		{changes: map[string]string{"trace": "2", "correlation-id": "d"}, want: `d [flag:t="\x01" key:S="own" trace:S="2"]`},
		{first: "hop", want: `c [flag:t="\x01" trace:S="1" key:S="own" hop:S="x"]`},
		{first: "redis.fields", want: `c [flag:t="\x01" trace:S="1" key:S="own"]`},
		{key: []byte("k"), first: "header.key", want: `c [key:S="k" flag:t="\x01" trace:S="1" header.key:S="own" header.header.key:S="x"]`},
		{key: []byte("k"), want: `c [key:S="k" flag:t="\x01" trace:S="1" header.key:S="own"]`},
	} {
		var c Converter
		r := record.Record{Key: x.key}
		if x.first != "" {
			r.Headers.Add(x.first, []byte("x"))
		}
		for name, value := range c.ToRecord(&Message{
			Exchange:   []byte("e"),
			Key:        []byte("k"),
			Properties: p.AppendTo(nil),
			Body:       nil,
		}, &p, 1).Headers.All() {
			if changed, ok := x.changes[string(name)]; ok {
				value = []byte(changed)
			}
			r.Headers.Add(string(name), value)
		}
		var read field.Properties
		if err := read.Parse(c.FromRecord(&r, "topic").Properties); err != nil {
			t.Fatal(err)
		}
		var entries []string
		for name, v := range read.Headers.All() {
			entries = append(entries, fmt.Sprintf("%s:%c=%q", name, v.Tag, v.Raw))
		}
		if got := fmt.Sprintf("%s %s", read.CorrelationID, entries); got != x.want {
			t.Errorf("got %s, want %s", got, x.want)
		}
	}
}
