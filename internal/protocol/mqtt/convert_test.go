package mqtt

import (
	"bytes"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

func TestMapping(t *testing.T) {
	for _, x := range []struct {
		dots             bool
		topic, key, back string
	}{
		{false, "plant/+/#", "plant.*.#", "plant/+/#"},
		{false, "firmware/v1.2/*", "firmware.v1/2.+", "firmware/v1.2/*"},
		{true, "firmware/v1.2", "firmware.v1.2", "firmware/v1/2"},
	} {
		m := mapping{x.dots}
		if key, back := m.key(x.topic), string(m.appendTopic(nil, []byte(x.key))); key != x.key || back != x.back {
			t.Errorf("%+v: got %q and %q", x, key, back)
		}
	}
}

// A program that forwards a record and changes it makes MQTT clients read AMQP's properties.
func TestPropertiesThroughAMQP(t *testing.T) {
	m := msg("t", "", 1)
	fixed := wire.Properties(nil).Append(wire.Property{ID: wire.ContentType, Value: []byte("text/plain")}).
		Append(wire.Property{ID: wire.CorrelationData, Value: []byte{0xff}}).
		Append(wire.Property{ID: wire.ResponseTopic, Value: []byte("re/v1.2")})
	m.Properties = slices.Concat(userProperty("z", "1"), userProperty("a", "2"), userProperty("z", "3"), fixed)
	stored := new(decoder).convert(&m, "d", mapping{}, nil)
	var p field.Properties
	p.Parse(stored.Properties)
	if v, _ := p.Headers.Get(headerResponseTopic); string(v.Raw) != "re.v1/2" || p.DeliveryMode != 2 {
		t.Errorf("stored %+v", p)
	}
	r := new(message.Converter).ToRecord(&stored, &p, 0)
	r.Headers.Add("added", []byte("4"))
	r.Headers.Add("control", []byte("a\nb"))
	read := new(message.Converter).FromRecord(&r, "")
	p.Parse(read.Properties)
	want := slices.Concat(fixed, userProperty("a", "2"), userProperty("z", "1"), userProperty("added", "4"))
	if got := appendConverted(nil, &p, mapping{}); read.MQTT != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzStoredHeaders checks that a subscriber gets valid properties, whatever a Kafka client has written.
func FuzzStoredHeaders(f *testing.F) {
	stored := new(decoder).convert(&wire.Publish{
		Properties: userProperty("a", "b").Append(wire.Property{ID: wire.ResponseTopic, Value: []byte("t")}),
	}, "d", mapping{}, nil)
	f.Add(stored.MQTT, stored.Properties)
	f.Fuzz(func(t *testing.T, header, properties []byte) {
		var p field.Properties
		if !parseOrigin(header).properties.Forwardable() ||
			len(properties) < 1<<12 && p.Parse(properties) == nil && !appendConverted(nil, &p, mapping{}).Forwardable() {
			t.Error("invalid properties")
		}
	})
}

func TestAMessageWithoutADeliveryModeKeepsQoS1(t *testing.T) {
	d := message.Delivery{Message: message.Message{Key: []byte("t"), Properties: []byte{0, 0}}}
	if m, _, err := new(Server).newConnection(nil).packetOf(&source{qos: 1}, &d); err != nil || m.QoS != 1 {
		t.Errorf("QoS %d: %v", m.QoS, err)
	}
}
