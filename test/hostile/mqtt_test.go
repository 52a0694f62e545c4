package hostile

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
	"github.com/polylog-mq/polylog/test/harness"
)

type mqttClient struct {
	base
	*mqttpackets.Client
}

func mqttConnect() []byte {
	return mqttpackets.Connect(&wire.Connect{Version: wire.V5, CleanStart: true})
}

func mqttPublish(topic string, qos byte, retain bool, size int) []byte {
	return (&wire.Publish{Topic: []byte(topic), ID: 1, QoS: qos, Retain: retain, Payload: make([]byte, size)}).Append(nil, wire.V5)
}

func connectMQTT(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	c := &mqttClient{base{ctx, t, s}, mqttpackets.Dial(t, s.Address("mqtt"), wire.V5)}
	c.must(c.SetDeadline(time.Now().Add(giveUpTime)))
	c.succeed(mqttConnect())
	c.succeed(mqttpackets.Subscribe(wire.V5, "mqtt-trips", 0, nil))
	return c
}

func (c *mqttClient) succeed(packet []byte) {
	c.t.Helper()
	if answer := c.Ask(packet); answer.Type == 0 || answer.Reason.Failed() {
		c.t.Fatalf("%s %#x %q", answer.Type, answer.Reason, answer.Properties)
	}
}

func (c *mqttClient) roundTrip(size int) error {
	return cameBack(size, len(c.Ask(mqttPublish("mqtt-trips", 0, false, size)).Payload))
}

func (*mqttClient) unfinishedRequest() []byte {
	return unfinished(append(mqttConnect(), mqttPublish("unfinished", 1, false, largeBytes)...))
}

// largeAnswer subscribes to retained messages: a few of the largest size, and then many small ones.
func (c *mqttClient) largeAnswer() []byte {
	for i := range 200 {
		size := 1000
		if i < 2*baitMessages {
			size = 400_000
		}
		c.succeed(mqttPublish(fmt.Sprintf("retained/%03d", i), 1, true, size))
	}
	return mqttSubscriber("retained/#")
}

func mqttSubscriber(filter string) []byte {
	return append(mqttConnect(), mqttpackets.Subscribe(wire.V5, filter, 1, nil)...)
}
