package convert

import (
	"fmt"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	str, sym = wire.String, wire.Symbol
	null     wire.Value
	uuid     = wire.ValueOf(wire.AppendUUID(nil, [16]byte{0: 0xab, 15: 1}))
	data     = section(wire.DescData, bin("body"))
)

const urn = "urn:uuid:ab000000-0000-0000-0000-000000000001"

func bin(s string) wire.Value     { return wire.ValueOf(wire.AppendBinary(nil, []byte(s))) }
func raw(s string) wire.Value     { return wire.ValueOf([]byte(s)) }
func instant(ms int64) wire.Value { return wire.ValueOf(wire.AppendTimestamp(nil, ms)) }

func section(d wire.Descriptor, v wire.Value) string {
	return string(v.Append(wire.AppendDescriptor(nil, d)))
}
func header(v ...wire.Value) string      { return section(wire.DescHeader, wire.List(v...)) }
func annotations(v ...wire.Value) string { return section(wire.DescMessageAnnotations, wire.Map(v...)) }
func properties(v []wire.Value) string   { return section(wire.DescProperties, wire.List(v...)) }
func application(v ...wire.Value) string {
	return section(wire.DescApplicationProperties, wire.Map(v...))
}

// publish returns the record of an AMQP 1.0 message.
func publish(t testing.TB, payload string) record.Record {
	t.Helper()
	m := message.Message{Exchange: []byte("e"), Key: []byte("k")}
	if _, err := new(Decoder).Decode([]byte(payload), &m); err != nil {
		t.Fatal(err)
	}
	return new(message.Converter).ToRecord(&m, parse(t, m.Properties), 1)
}

func parse(t testing.TB, encoded []byte) *field.Properties {
	t.Helper()
	p := new(field.Properties)
	if err := p.Parse(encoded); err != nil {
		t.Fatal(err)
	}
	return p
}

func read(r record.Record) *message.Delivery {
	d := new(message.Delivery)
	new(message.Converter).Read(d, &r, "q")
	return d
}

// encoder is shared, so that the tests notice state that outlives a message.
var encoder Encoder

// deliver returns what an AMQP 1.0 consumer receives.
func deliver(t testing.TB, d *message.Delivery) *Sections {
	t.Helper()
	s, err := Split(slices.Concat(encoder.Encode(d)))
	if err != nil || s.bodies == 0 {
		t.Fatalf("%d body sections, %v", s.bodies, err)
	}
	return &s
}

func (s *Sections) bare() string { return string(s.encoded(partProperties, partFooter)) }

// present returns the body and, as text, the properties that an AMQP 0-9-1 consumer receives.
func present(t testing.TB, d *message.Delivery) (body, text string) {
	t.Helper()
	m := *new(message.Converter).Present(new(*d))
	for name, value := range new(message.Converter).ToRecord(&m, parse(t, m.Properties), 1).Headers.All() {
		if !slices.Contains([]string{"amqp.exchange", "amqp.routing-key", "amqp.properties"}, string(name)) {
			text += fmt.Sprintf("%s=%s;", name, value)
		}
	}
	return string(m.Body), text
}

func same[S string | []byte](t testing.TB, got S, want string) {
	t.Helper()
	if string(got) != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
