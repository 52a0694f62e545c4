package message

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// stored returns r after a round trip through a batch.
func stored(t *testing.T, r record.Record) record.Record {
	t.Helper()
	var b record.Builder
	b.Add(r)
	batch, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	var out record.Record
	if err := record.Records(batch, func(r record.Record) error { out = r; return nil }); err != nil {
		t.Fatal(err)
	}
	return out
}

func headersOf(r record.Record) string {
	var out []string
	for name, value := range r.Headers.All() {
		if string(name) == headerProperties {
			value = []byte("-")
		}
		out = append(out, fmt.Sprintf("%s=%s", name, value))
	}
	return strings.Join(out, "|")
}

func TestMessagesComeBackByteForByte(t *testing.T) {
	nested := field.Table(nil).AppendInt("n", -1).AppendBool("b", true)
	headers := field.Table(nil).AppendString("s", "text").AppendInt("i", 42).AppendBool("t", false).
		AppendValue("f", field.Value{Tag: field.TagDouble, Raw: []byte{0x3f, 0xf8, 0, 0, 0, 0, 0, 0}}).
		AppendValue("d", field.Value{Tag: field.TagDecimal, Raw: []byte{2, 0, 0, 1, 1}}).
		AppendValue("x", field.Value{Tag: field.TagBytes, Raw: []byte{0xff}}).
		AppendValue("v", field.Value{Tag: field.TagVoid}).
		AppendTimestamp("when", 5).AppendTable("table", nested).
		AppendArray("array", field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: []byte(`"`)}).
			Append(field.Value{Tag: field.TagTable, Raw: nested}).Append(field.Value{Tag: field.TagBytes, Raw: []byte{1}}))
	p := field.Properties{
		Flags: field.HasContentType | field.HasHeaders | field.HasDeliveryMode |
			field.HasPriority | field.HasCorrelationID | field.HasTimestamp,
		ContentType: []byte("text/plain"), Headers: headers, DeliveryMode: 2, Priority: 7, CorrelationID: []byte("c"), Timestamp: 99,
	}
	encoded := p.AppendTo(nil)
	var c Converter
	r := stored(t, c.ToRecord(&Message{Exchange: []byte("x"), Key: []byte("a.b"), Properties: encoded, Body: []byte("body")}, &p, 1234))
	if r.Key != nil || string(r.Value) != "body" || r.Timestamp != 1234 {
		t.Errorf("record %+v", r)
	}
	want := "amqp.exchange=x|amqp.routing-key=a.b|amqp.properties=-|content-type=text/plain|correlation-id=c|priority=7|timestamp=99|" +
		"s=text|i=42|t=false|f=1.5|d=257e-2|x=\xff|v=|when=5|table={\"n\":-1,\"b\":true}|array=[\"\\\"\",{\"n\":-1,\"b\":true},\"AQ==\"]"
	if got := headersOf(r); got != want {
		t.Errorf("headers\n%s, want\n%s", got, want)
	}
	m := c.FromRecord(&r, "topic")
	if string(m.Exchange) != "x" || string(m.Key) != "a.b" || string(m.Body) != "body" || !bytes.Equal(m.Properties, encoded) {
		t.Errorf("came back as %q %q %q % x", m.Exchange, m.Key, m.Body, m.Properties)
	}
	plain := field.Properties{}
	r = stored(t, c.ToRecord(&Message{Exchange: nil, Key: nil, Properties: plain.AppendTo(nil), Body: nil}, &plain, 1))
	if m := c.FromRecord(&r, "topic"); len(m.Exchange)+len(m.Key)+len(m.Body) != 0 ||
		!bytes.Equal(m.Properties, []byte{0, 0}) || r.Value == nil {
		t.Errorf("an empty message came back as %+v", m)
	}
}

func TestForeignRecords(t *testing.T) {
	var h record.Headers
	h.Add("content-type", []byte("application/json"))
	h.Add("trace", []byte("abc"))
	h.Add("binary", []byte{0xff, 0})
	h.Add("null", nil)
	h.Add(strings.Repeat("n", 300), []byte("too long a name"))
	r := stored(t, record.Record{Timestamp: 5999, Key: []byte("user-1"), Value: []byte("v"), Headers: h})
	var c Converter
	m := c.FromRecord(&r, "orders")
	var p field.Properties
	if err := p.Parse(m.Properties); err != nil {
		t.Fatal(err)
	}
	if string(m.Exchange) != "" || string(m.Key) != "orders" || string(m.Body) != "v" ||
		string(p.ContentType) != "application/json" || p.Timestamp != 5 || p.DeliveryMode != 2 {
		t.Errorf("message %q %q %q, properties %+v", m.Exchange, m.Key, m.Body, p)
	}
	var got []string
	for name, v := range p.Headers.All() {
		got = append(got, fmt.Sprintf("%s:%c=%s", name, v.Tag, v.Raw))
	}
	if want := "key:S=user-1|trace:S=abc|binary:x=\xff\x00|null:V="; strings.Join(got, "|") != want {
		t.Errorf("headers %q, want %q", got, want)
	}
	bare := stored(t, record.Record{Timestamp: record.NoTimestamp, Value: nil})
	m = c.FromRecord(&bare, "t")
	if err := p.Parse(m.Properties); err != nil || p.Flags != field.HasDeliveryMode || len(m.Body) != 0 {
		t.Errorf("a bare record has %+v, err %v", p, err)
	}
}

func TestConversionAllocatesNothing(t *testing.T) {
	p := field.Properties{Flags: field.HasDeliveryMode | field.HasHeaders, DeliveryMode: 2, Headers: field.Table(nil).AppendString("k", "v")}
	encoded, body := p.AppendTo(nil), make([]byte, 100)
	exchange, key := []byte("x"), []byte("k")
	var c Converter
	r := stored(t, c.ToRecord(&Message{Exchange: exchange, Key: key, Properties: encoded, Body: body}, &p, 1))
	n := testing.AllocsPerRun(100, func() {
		c.ToRecord(&Message{Exchange: exchange, Key: key, Properties: encoded, Body: body}, &p, 1)
		c.FromRecord(&r, "q")
	})
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}
