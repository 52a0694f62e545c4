package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

func TestTheLargestRetainedMessage(t *testing.T) {
	limits := map[*broker.Broker]int{brokertest.RunningAtOldestLevel(t): 400 << 10, brokertest.RunningCluster(t, nil).Gateway: 4 << 20}
	for b, limit := range limits {
		n := serve(t, b, 128)
		largest, tooLarge := strings.Repeat("x", limit), strings.Repeat("y", limit+1)
		p := n.connectWith(wire.Connect{Version: wire.V311, CleanStart: true})
		p.publish(retained("t", largest))
		s := n.connect("s").subscribe("t", 1)
		s.receive(largest)

		p.publish(retained("t", tooLarge))
		s.receive(tooLarge)
		n.connect("late").subscribe("t", 1).ping() // the former message is outdated

		told := n.connect("told")
		told.send(retained("t", tooLarge), retained("t", "small"))
		told.expect(wire.TypePuback, wire.QuotaExceeded)
		told.expect(wire.TypePuback, 0)
		s.receive(tooLarge)
		n.connect("late").subscribe("t", 1).receive("small")
	}
}

func TestABridgeGetsNoEchoAndKeepsTheRetainFlag(t *testing.T) {
	n := start(t)
	for v := wire.V31; v <= wire.V311; v++ {
		bridge := n.connectWith(wire.Connect{Version: v, Bridge: true, CleanStart: true, ClientID: []byte("edge")})
		topic := fmt.Sprint("t", v)
		bridge.subscribe(topic, 1).subscribe("$share/g/other", 1).publish(msg(topic, "local", 1))
		n.connect("p").publish(retained(topic, "remote"))
		if !bridge.receive("remote").Retain {
			t.Errorf("version %d: the flag is lost", v)
		}
	}
}

func TestTheWindowIsTheLowerOfSettingAndReceiveMaximum(t *testing.T) {
	n := serve(t, brokertest.Running(t), 1000)
	windows := map[*peer]int{
		n.connectWith(wire.Connect{Version: wire.V311, CleanStart: true}): 1000,
		n.connect("large", number(wire.ReceiveMaximum, 5000)):             1000,
		n.connect("small", number(wire.ReceiveMaximum, 300)):              300,
	}
	var all []wire.Publish
	for s := range windows {
		s.subscribe("t", 1)
	}
	for range 1001 {
		all = append(all, msg("t", "m", 1))
	}
	n.connect("p").publish(all...)
	for s, window := range windows {
		for range window {
			s.receive("m")
		}
		s.ping()
	}
}

func TestASharedSubscriptionIsBoundedWhileItHasOnlyQoS0(t *testing.T) {
	n := start(t)
	limit := func() int64 { return n.broker.Queue("/", "mqtt-share-g/t").Settings().MaxLength }
	n.connect("a").subscribe("$share/g/t", 0)
	n.connect("b", lasting()).subscribe("$share/g/t", 0)
	if limit() != maxQoS0Backlog {
		t.Errorf("the limit for QoS 0 is %d", limit())
	}
	n.connect("c").subscribe("$share/g/t", 1)
	n.connect("d", number(wire.SessionExpiry, 7200)).subscribe("$share/g/t", 0)
	if limit() != -1 {
		t.Errorf("the limit for QoS 1 is %d", limit())
	}
}

// subscribeToMany subscribes to retained topics one by one, and acknowledges the messages of all but the last. It
// returns how often the session was written, and its final size.
func subscribeToMany(n *node, count, ahead int) (writes uint64, size int) {
	var all []wire.Publish
	for i := range count {
		all = append(all, retained(fmt.Sprint("t/", i), "m"))
	}
	n.connect("p").publish(all...)
	s, sent := n.connect("s", lasting()), 0
	session := func() *item.Item {
		i, _ := n.broker.Items.Item(item.Key{Table: item.SortedPrefix + "mqtt sessions", Name: "s"}, true)
		return i
	}
	request := func(more int) {
		var b []byte
		for ; more > 0 && sent < count; more, sent = more-1, sent+1 {
			b = append(b, mqttpackets.Subscribe(wire.V5, fmt.Sprint("t/", sent), 1, nil)...)
		}
		s.Send(b)
	}
	first := session().Version
	request(ahead)
	var held mqttpackets.Packet
	for range 2 * count {
		if got := s.Next(); got.Type == wire.TypeSuback {
			request(1)
		} else {
			s.ack(held)
			held = got
		}
	}
	s.subscribe("other", 1)
	return session().Version - first, len(session().Value)
}

func TestASessionListsOnlyItsOpenDebts(t *testing.T) {
	if _, size := subscribeToMany(start(t), 300, 1); size > 200 {
		t.Errorf("the session has %d bytes", size)
	}
}

func TestPipelinedSubscriptionsShareWrites(t *testing.T) {
	if writes, _ := subscribeToMany(start(t), 1000, 1000); writes > 300 {
		t.Errorf("the session was written %d times", writes)
	}
}

func BenchmarkSubscribeToRetained(b *testing.B) {
	for _, count := range []int{1000, 9999} {
		for _, ahead := range []int{1, count} {
			b.Run(fmt.Sprint(count, "/ahead=", ahead), func(b *testing.B) {
				for b.Loop() {
					subscribeToMany(start(b), count, ahead)
				}
			})
		}
	}
}
