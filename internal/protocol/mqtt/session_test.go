package mqtt

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

func TestTakeoverKeepsUnacknowledgedMessages(t *testing.T) {
	n := start(t)
	first := n.connect("d", lasting()).subscribe("t", 1)
	n.connect("p").publish(msg("t", "1", 1), msg("t", "2", 1))
	first.ack(first.receive("1"))
	first.receive("2")
	second := n.connect("d", lasting())
	first.expect(wire.TypeDisconnect, wire.SessionTakenOver)
	if m := second.receive("2"); first.present || !second.present || !m.Dup {
		t.Errorf("present: %t, then %t; DUP: %t", first.present, second.present, m.Dup)
	}
	if n.connectWith(wire.Connect{ClientID: []byte("d"), CleanStart: true}).present ||
		n.broker.Queue("/", mqttstore.QueueName("d", 1)) != nil {
		t.Error("Clean Start has kept the session")
	}
}

func withWill(id string) wire.Connect {
	return wire.Connect{ClientID: []byte(id), HasWill: true, Will: retained("status/"+id, "lost "+id)}
}

func TestAWillFollowsTheLastMessage(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("status/+", 1)
	n.connectWith(withWill("polite")).leave()
	d := n.connectWith(withWill("d"))
	d.send(msg("status/d", "last", 0))
	d.Close()
	s.receive("last")
	s.receive("lost d")
	n.connect("late").subscribe("status/+", 1).receive("lost d")

	silent := withWill("silent")
	silent.KeepAlive = 1
	n.connectWith(silent)
	s.receive("lost silent")
}

// A script that publishes in a loop reconnects before the server has read its previous connection.
func TestAnImmediateReconnectionLosesNothing(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("status/+", 0)
	for i := range 50 {
		d, m := n.connectWith(withWill("d")), msg("status/d", strconv.Itoa(i), 0)
		m.Retain = true
		d.send(m)
		d.Send([]byte{0xe0, 0})
		d.Close()
	}
	for i := range 50 {
		s.receive(strconv.Itoa(i))
	}
}

func TestASessionWithoutItsQueueIsNotPresent(t *testing.T) {
	n := start(t)
	d := n.connect("d", lasting()).subscribe("t", 1)
	n.act(func(c *rabbit.Client) error {
		_, err := c.DeleteQueue(mqttstore.QueueName("d", 1), false, false)
		return err
	})
	d.expect(wire.TypeDisconnect, wire.Administrative)
	if n.connect("d", lasting()).present {
		t.Error("the client would not subscribe again")
	}
}

func TestASessionImportedFromRabbitMQ(t *testing.T) {
	n := start(t)
	n.bindQueue("mqtt-subscription-dqos1", "a.*", field.Table(nil).AppendInt("x-expires", 86_400_000),
		field.Table(nil).AppendString("x-binding-key", "a.*").
			AppendTable("x-mqtt-subscription-opts", field.Table(nil).AppendInt("id", 7).AppendInt("qos", 1)))
	p := n.connect("p")
	p.publish(msg("a/b", "waiting", 1))
	d := n.connect("d", lasting())
	if id, _ := d.receive("waiting").Properties.Number(wire.SubscriptionID); !d.present || id != 7 {
		t.Errorf("present: %t, identifier: %d", d.present, id)
	}
	d.subscribe("a/+", 1, number(wire.SubscriptionID, 7)).Ask(mqttpackets.Unsubscribe(wire.V5, "a/+"))
	p.send(msg("a/b", "", 1))
	p.expect(wire.TypePuback, wire.NoSubscribers)
}

func TestRefusedConnections(t *testing.T) {
	n := start(t)
	for _, x := range []struct {
		wire.Connect
		want wire.Reason
	}{
		{wire.Connect{Version: 6}, 1},
		{wire.Connect{Version: wire.V311}, 2},
		{wire.Connect{Version: wire.V311, CleanStart: true, User: []byte("guest")}, 4},
		{wire.Connect{Version: wire.V5, User: []byte("missing:guest"), Password: []byte("guest")}, wire.NotAuthorized},
		{wire.Connect{Version: wire.V5, ClientID: bytes.Repeat([]byte("x"), maxClientID+1)}, wire.InvalidClientID},
		{wire.Connect{Version: wire.V5, HasWill: true, Will: msg("#", "", 0)}, wire.InvalidTopic},
	} {
		c := mqttpackets.Dial(t, n.address, x.Version)
		if got := c.Ask(mqttpackets.Connect(&x.Connect)); got.Type != wire.TypeConnack || got.Reason != x.want || c.Next().Type != 0 {
			t.Errorf("got %s %#x, want %#x", got.Type, got.Reason, x.want)
		}
	}
	n.connect(strings.Repeat("x", maxClientID)).subscribe("t", 1).subscribe("$share/g/"+strings.Repeat("é", 123), 1)
}
