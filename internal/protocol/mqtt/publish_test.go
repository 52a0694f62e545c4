package mqtt

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

func TestEveryVersionAndQoS(t *testing.T) {
	n := start(t)
	for v := wire.V31; v <= wire.V5; v++ {
		for qos := range wire.Options(3) {
			sub := n.connectWith(wire.Connect{Version: v, CleanStart: true}).subscribe("firmware/+", qos)
			n.connectWith(wire.Connect{Version: v, CleanStart: true}).publish(msg("firmware/v1.2*", "a", 0),
				msg("firmware/v1/2", "no", 1), msg("firmware/", "b", 1))
			a, b := sub.receive("a"), sub.receive("b")
			if string(a.Topic) != "firmware/v1.2*" || a.QoS != 0 || b.QoS != min(qos.QoS(), 1) {
				t.Errorf("version %d, QoS %d: %+v, %+v", v, qos, a, b)
			}
			sub.leave()
		}
	}
}

// A queue's length limit applies before it delivers, and the window of QoS 1 has no PUBACKs to move it.
func TestABurstOfQoS0ArrivesWhole(t *testing.T) {
	n, all := start(t), []wire.Publish(nil)
	subscribers := []*peer{n.connect("a").subscribe("t", 0), n.connect("b").subscribe("t", 1)}
	for i := range 20_000 {
		all = append(all, msg("t", strconv.Itoa(i), 0))
	}
	n.connect("p").publish(all...)
	for _, s := range subscribers {
		for i := range all {
			s.receive(strconv.Itoa(i))
		}
	}
}

func TestOutcomesKeepTheirOrder(t *testing.T) {
	n := start(t)
	n.bindQueue("full", "full", field.Table(nil).AppendInt("x-max-length", 0).AppendString("x-overflow", "reject-publish"), nil)
	n.bindQueue("open", "open", nil, nil)
	all := []wire.Publish{msg("open", "", 1), msg("none", "", 1), msg("full", "", 1), msg("open", "", 1)}
	p := n.connect("new")
	p.send(append(all, retained("open", strings.Repeat("x", 5<<20)), retained("open", "x"))...)
	for i, r := range []wire.Reason{0, wire.NoSubscribers, wire.QuotaExceeded, 0, wire.QuotaExceeded, 0} {
		if got := p.expect(wire.TypePuback, r); int(got.ID) != i+1 {
			t.Errorf("PUBACK %d came at place %d", got.ID, i+1)
		}
	}
	old := n.connectWith(wire.Connect{Version: wire.V311, CleanStart: true})
	old.send(all...)
	old.expect(wire.TypePuback, 0)
	old.expect(wire.TypePuback, 0)
	old.expect(0, 0)
}

func userProperty(name, value string) wire.Properties {
	return wire.Properties(nil).Append(wire.Property{ID: wire.UserProperty, Name: []byte(name), Value: []byte(value)})
}

func TestPropertiesArriveInOrderWithoutTheAlias(t *testing.T) {
	n := start(t)
	sub := n.connect("s").subscribe("t", 1)
	want := slices.Concat(userProperty("z", "1"), number(wire.PayloadFormat, 1), userProperty("BCC", "x"), userProperty("z", "2"))
	first, second := msg("t", "a", 1), msg("", "b", 1)
	first.Properties = slices.Concat(number(wire.TopicAlias, 3), want)
	second.Properties = number(wire.TopicAlias, 3).AppendNumber(wire.MessageExpiry, 600)
	n.connect("p").publish(first, second)
	if got := sub.receive("a").Properties; !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if left, _ := sub.receive("b").Properties.Number(wire.MessageExpiry); left == 0 || left > 600 {
		t.Errorf("the message expires in %d s", left)
	}
}

func TestBadPacketsNameTheirReason(t *testing.T) {
	n := start(t)
	encode := func(m wire.Publish, p wire.Properties) []byte {
		m.ID, m.Properties = 1, p
		return m.Append(nil, wire.V5)
	}
	for _, x := range []struct {
		packet []byte
		want   wire.Reason
	}{
		{[]byte{0x30, 0xff, 0xff, 0xff, 0x7f}, wire.PacketTooLarge},
		{[]byte{0x30, 0xff, 0xff, 0xff, 0xff}, wire.Malformed},
		{[]byte{0xc1, 0}, wire.Malformed},
		{[]byte{0x20, 0}, wire.ProtocolError},
		{mqttpackets.Connect(&wire.Connect{Version: wire.V5}), wire.ProtocolError},
		{mqttpackets.Subscribe(wire.V5, "$share/g/t", wire.NoLocal, nil), wire.ProtocolError},
		{encode(retained("a/#", ""), nil), wire.InvalidTopic},
		{encode(msg(strings.Repeat("a", 256), "", 0), nil), wire.InvalidTopic},
		{encode(msg("\xff", "", 0), nil), wire.Malformed},
		{encode(msg("t", "", 0), number(wire.TopicAlias, maxAliases+1)), wire.InvalidAlias},
		{encode(msg("", "", 0), number(wire.TopicAlias, 1)), wire.ProtocolError},
	} {
		p := n.connect("")
		p.Send(encode(retained("good", "kept"), nil), x.packet)
		p.expect(wire.TypePuback, wire.NoSubscribers)
		p.expect(wire.TypeDisconnect, x.want)
		p.expect(0, 0)
	}
}

// FuzzConnection checks that no input stops a connection from ending.
func FuzzConnection(f *testing.F) {
	n, m := start(f), retained("a/b", "x")
	m.ID, m.Properties = 1, userProperty("a", "b").AppendNumber(wire.MessageExpiry, 1)
	exact := wire.Publish{QoS: 2, ID: 2, Topic: []byte("a/b")}
	for v := wire.V31; v <= wire.V5; v++ {
		f.Add(slices.Concat(
			mqttpackets.Connect(&wire.Connect{Version: v, ClientID: []byte("c"), HasWill: true, Will: m}), m.Append(nil, v),
			mqttpackets.Subscribe(v, "a/#", 1, nil), mqttpackets.Subscribe(v, "$share/g/+/b", 0, nil), m.Append(nil, v),
			mqttpackets.Unsubscribe(v, "a/#"), exact.Append(nil, v), mqttpackets.Release(2), []byte{0x40, 2, 0, 1, 0xc0, 0, 0xe0, 0},
		))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		c := mqttpackets.Dial(t, n.address, wire.V5)
		c.Send(input)
		c.Conn.(*net.TCPConn).CloseWrite()
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("the connection has not ended")
		}
	})
}

func TestARetainedMessageIsNotDropped(t *testing.T) {
	n := start(t)
	n.connect("p").publish(retained("t", "kept"), msg("t", "dropped", 1))
	if got := n.server.shared.Stats().Counts().Dropped; got != 1 {
		t.Errorf("%d messages count as dropped", got)
	}
}
