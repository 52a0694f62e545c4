package mqtt

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

func TestSubscriptionOptions(t *testing.T) {
	n := start(t)
	n.connect("s", lasting()).subscribe("a/+", 1|wire.NoLocal, number(wire.SubscriptionID, 7)).
		subscribe("a/b", 1|wire.RetainAsPublished, number(wire.SubscriptionID, 300)).subscribe("+/x", 1).subscribe("$own/#", 1).leave()
	s := n.connect("s", lasting())
	s.publish(msg("a/own", "excluded", 1))
	n.connect("p").publish(msg("$SYS/x", "excluded", 1), retained("a/b", "both"), retained("a/c", "one"), msg("$own/x", "named", 1))
	if m := s.receive("both"); !m.Retain || !bytes.Equal(m.Properties, number(wire.SubscriptionID, 300).AppendNumber(wire.SubscriptionID, 7)) {
		t.Errorf("%+v", m)
	}
	if m := s.receive("one"); m.Retain || !bytes.Equal(m.Properties, number(wire.SubscriptionID, 7)) {
		t.Errorf("%+v", m)
	}
	s.receive("named")
}

func TestSubscribingAgainReplaces(t *testing.T) {
	n := start(t)
	s, p := n.connect("s").subscribe("t", 0).subscribe("t", 1|wire.NoLocal).subscribe("t", 1).subscribe("t", 1), n.connect("p")
	p.publish(msg("t", "a", 1))
	s.receive("a")
	for _, want := range []wire.Reason{wire.Success, wire.NoSubscription} {
		s.Send(mqttpackets.Unsubscribe(wire.V5, "t"))
		s.expect(wire.TypeUnsuback, want)
	}
	p.send(msg("t", "b", 1))
	p.expect(wire.TypePuback, wire.NoSubscribers)
	for _, filter := range []string{"", "a#", "#/a", "a/+b", "$share/g", "$share//a", "$share/+/a"} {
		s.Send(mqttpackets.Subscribe(wire.V5, filter, 1, nil))
		s.expect(wire.TypeSuback, wire.InvalidFilter)
	}
}

func TestTheExchangeMatchesLikeMQTT(t *testing.T) {
	n := start(t)
	for _, filter := range []string{"#", "+", "+/+", "/+", "a/#", "a/+/#", "a//b", "*", "+/", "a.b"} {
		s := n.connect("s").subscribe(filter, 1)
		for _, topic := range []string{"a", "/", "/a", "a/", "a/b", "a//b", "*", "a.b", "//", "."} {
			n.act(func(c *rabbit.Client) error {
				if got := c.Routable(n.server.exchange, mapping{}.appendKey(nil, []byte(topic))); got != mqttstore.Matches(filter, topic) {
					t.Errorf("%q matches %q: %t", filter, topic, got)
				}
				return nil
			})
		}
		s.leave()
	}
}

func TestAMessageTooLargeForTheClientIsSkipped(t *testing.T) {
	n := start(t)
	p, large := n.connect("p"), retained("t", strings.Repeat("x", 100))
	p.publish(large)
	s := n.connect("s", number(wire.MaximumPacketSize, 64), number(wire.ReceiveMaximum, 1)).subscribe("t", 1)
	p.publish(large, large, msg("t", "small", 1))
	s.receive("small")
}

func TestSharedSubscription(t *testing.T) {
	n := start(t)
	one, p := number(wire.ReceiveMaximum, 1), n.connect("p")
	a := n.connect("a", one).subscribe("$share/g/jobs/+", 1)
	p.publish(retained("jobs/1", "1"))
	a.receive("1")
	b := n.connect("b", one, lasting()).subscribe("$share/g/jobs/+", 1)
	p.publish(msg("jobs/2", "2", 1))
	b.ack(b.receive("2"))
	b.leave()
	a.Close()
	if m := n.connect("b", lasting()).receive("1"); !m.Dup {
		t.Error("the other member's message is not marked")
	}
	if got := n.broker.Queue("/", "mqtt-share-g/jobs/+").Settings().Expires; got != 3610_000 {
		t.Errorf("the queue expires after %d ms", got)
	}
}

func TestRetainedMessagesPrecedeLiveOnesWithinTheWindow(t *testing.T) {
	n, all, old := start(t), []wire.Publish(nil), strings.Repeat("o", 2000)
	for i := range 200 {
		all = append(all, retained(fmt.Sprintf("t/%03d", i), old))
	}
	p := n.connect("p")
	p.publish(append(all, retained("t/gone", "x"), retained("t/gone", ""))...)
	s := n.connect("s", number(wire.ReceiveMaximum, 2)).subscribe("t/199", wire.NoRetained).subscribe("t/#", 1)
	p.publish(msg("t/199", "live", 1))
	for range len(all)/2 - 1 {
		a, b := s.receive(old), s.receive(old)
		s.ping()
		if !a.Retain {
			t.Fatal("RETAIN is not set")
		}
		s.ack(a)
		s.ack(b)
	}
	last := s.receive(old)
	s.receive(old)
	s.receive("live") // with QoS 0
	s.ping()
	s.ack(last)
	s.ack(s.receive("live"))
	s.subscribe("t/#", 1|wire.RetainedIfNew).ping()
}

func TestAnUnacknowledgedRetainedMessageIsSentAgain(t *testing.T) {
	n := start(t)
	n.connect("p").publish(retained("config", "v1"))
	s := n.connect("s", lasting()).subscribe("config", 1)
	s.receive("v1")
	s.Close()
	s = n.connect("s", lasting())
	s.ack(s.receive("v1"))
	s.leave()
	n.connect("s", lasting()).ping()
}

func TestASharedSubscriptionEndsWithItsLastMember(t *testing.T) {
	n := start(t)
	a, b, p := n.connect("a").subscribe("$share/g/t", 1), n.connect("b").subscribe("$share/g/t", 1), n.connect("p")
	a.Ask(mqttpackets.Unsubscribe(wire.V5, "$share/g/t"))
	p.publish(msg("t", "1", 1))
	b.receive("1")
	b.leave()
	p.send(msg("t", "2", 1))
	p.expect(wire.TypePuback, wire.NoSubscribers)
}
