package shovel

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// published returns the publish that a shovel builds from a delivery with exchange "x", routing
// key "k" and the given headers.
func published(t *testing.T, value string, headers field.Table) (wire.BasicPublish, field.Properties) {
	t.Helper()
	c, err := Parse("name", []byte(`{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q"`+value+`}`))
	if err != nil {
		t.Fatal(err)
	}
	properties := field.Properties{Flags: field.HasType | field.HasHeaders, Type: []byte("t"), Headers: headers}
	d := wire.BasicDeliver{Exchange: []byte("x"), RoutingKey: []byte("k")}
	p := newPublisher(&c.Destination, wire.MinFrameMax, field.Table(nil).AppendString("by", "me"))
	b, err := p.append(nil, &d, client.Content{Properties: properties.AppendTo(nil), Body: []byte("body")})
	if err != nil {
		t.Fatal(err)
	}
	var m wire.BasicPublish
	var h wire.ContentHeader
	var got field.Properties
	method, n, _, _ := wire.ParseFrame(b, 0)
	header, _, _, _ := wire.ParseFrame(b[n:], 0)
	_, args, _ := wire.SplitMethod(method.Payload)
	if m.Parse(args) != nil || h.Parse(header.Payload) != nil || got.Parse(h.Properties) != nil || h.Size != 4 {
		t.Fatalf("%q", b)
	}
	return m, got
}

func TestPublisher(t *testing.T) {
	for _, c := range []struct {
		value, exchange, key string
		mandatory            bool
	}{
		{``, "x", "k", false},
		{`,"dest-exchange":"y"`, "y", "k", false},
		{`,"dest-exchange":"","dest-exchange-key":"l"`, "", "l", false},
		{`,"dest-exchange-key":"l"`, "x", "l", false},
		{`,"dest-queue":"d","dest-exchange-key":"l"`, "", "d", true},
	} {
		m, p := published(t, c.value, nil)
		if string(m.Exchange) != c.exchange || string(m.RoutingKey) != c.key || m.Mandatory != c.mandatory || string(p.Type) != "t" {
			t.Errorf("%s: published as %+v, %+v", c.value, m, p)
		}
	}
	before := field.Array(nil).Append(field.Value{Tag: field.TagTable, Raw: field.Table(nil).AppendString("by", "another")})
	headers := field.Table(nil).AppendArray(routingHeader, before).AppendBool("mine", true)
	_, p := published(t, `,"dest-add-forward-headers":true,"dest-add-timestamp-header":true,"dest-publish-properties":{"type":"u","priority":3}`, headers)
	through := ""
	hops, _ := p.Headers.Get(routingHeader)
	for hop := range hops.Elements() {
		by, _ := field.Table(hop.Raw).Get("by")
		through += string(by.Raw) + " "
	}
	_, mine := p.Headers.Get("mine")
	_, at := p.Headers.Get(timestampHeader)
	if through != "me another " || !mine || !at || string(p.Type) != "u" || p.Priority != 3 {
		t.Errorf("through %q, headers %q, %+v", through, p.Headers, p)
	}
}

func TestCopiesDoNotAddDestinations(t *testing.T) {
	headers := field.Table(nil).AppendArray("CC", field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: []byte("other")}))
	for value, routes := range map[string]bool{
		`,"dest-queue":"d"`: false, `,"dest-exchange":"","dest-exchange-key":"d"`: false, `,"dest-exchange":"x"`: true,
	} {
		_, p := published(t, value, headers)
		_, kept := p.Headers.Get("CC")
		if _, renamed := p.Headers.Get("x-original-cc"); kept != routes || renamed == routes {
			t.Errorf("%s: the headers are %q", value, p.Headers)
		}
	}
}
