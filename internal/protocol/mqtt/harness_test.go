package mqtt

import (
	"cmp"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

// node is a server on a loopback port.
type node struct {
	testing.TB
	broker  *broker.Broker
	server  *Server
	address string
}

func start(tb testing.TB) *node {
	tb.Helper()
	return serve(tb, brokertest.Running(tb), 128)
}

func serve(tb testing.TB, b *broker.Broker, maxInFlight int) *node {
	tb.Helper()
	log := slog.New(slog.DiscardHandler)
	s := New(rabbit.New(rabbit.Options{Broker: b, Access: b, Logger: log}),
		Options{Broker: b, Logger: log, Exchange: "amq.topic", MaxSessionExpiry: 24 * time.Hour, MaxPacket: 16 << 20, MaxInFlight: maxInFlight})
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	go s.Serve(socket)
	tb.Cleanup(func() {
		socket.Close()
		s.Shutdown(tb.Context())
	})
	return &node{tb, b, s, socket.Addr().String()}
}

// peer is a connected client.
type peer struct {
	testing.TB
	*mqttpackets.Client
	present bool
}

func number(id wire.ID, n uint32) wire.Properties { return wire.Properties(nil).AppendNumber(id, n) }

func lasting() wire.Properties { return number(wire.SessionExpiry, 3600) }

func (n *node) connect(id string, properties ...wire.Properties) *peer {
	n.Helper()
	return n.connectWith(wire.Connect{ClientID: []byte(id), Properties: slices.Concat(properties...)})
}

func (n *node) connectWith(m wire.Connect) *peer {
	n.Helper()
	m.Version = cmp.Or(m.Version, wire.V5)
	p := &peer{TB: n.TB, Client: mqttpackets.Dial(n.TB, n.address, m.Version)}
	p.Send(mqttpackets.Connect(&m))
	p.present = p.expect(wire.TypeConnack, wire.Success).Present
	return p
}

var guest = access.Principal{Name: "guest", Loopback: true}

// act runs work as guest, in the terms of AMQP.
func (n *node) act(work func(*rabbit.Client) error) {
	n.Helper()
	n.server.shared.ActFor(guest, "/", func(c *rabbit.Client) {
		c.Speak(n.server.newConnection(c))
		if err := work(c); err != nil {
			n.Fatal(err)
		}
	})
}

func (n *node) bindQueue(name, key string, ofQueue, ofBinding field.Table) {
	n.act(func(c *rabbit.Client) error {
		_, _, err := c.DeclareQueue(&declare.Queue{Name: name, Durable: true, Arguments: ofQueue})
		return cmp.Or(err, c.Bind(&metadata.Binding{Source: "amq.topic", Destination: name, Key: key, Arguments: []byte(ofBinding)}))
	})
}

func (p *peer) expect(t wire.Type, r wire.Reason) mqttpackets.Packet {
	p.Helper()
	got := p.Next()
	if got.Type != t || got.Reason != r {
		p.Fatalf("got %s %#x %q %q, want %s %#x", got.Type, got.Reason, got.Topic, got.Properties, t, r)
	}
	return got
}

func (p *peer) subscribe(filter string, o wire.Options, properties ...wire.Properties) *peer {
	p.Helper()
	p.Send(mqttpackets.Subscribe(p.Version, filter, o, slices.Concat(properties...)))
	p.expect(wire.TypeSuback, wire.Reason(min(o.QoS(), 1)))
	return p
}

func msg(topic, payload string, qos byte) wire.Publish {
	return wire.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos}
}

func retained(topic, payload string) wire.Publish {
	m := msg(topic, payload, 1)
	m.Retain = true
	return m
}

// send sends messages at once, with the identifiers 1, 2 and so on.
func (p *peer) send(all ...wire.Publish) {
	var b []byte
	for i, m := range all {
		m.ID = uint16(i + 1)
		b = m.Append(b, p.Version)
	}
	p.Send(b)
}

// publish sends messages, and waits for their acknowledgements.
func (p *peer) publish(all ...wire.Publish) {
	p.Helper()
	p.send(all...)
	for i, m := range all {
		if m.QoS == 0 {
			continue
		}
		if got := p.Next(); got.Type != wire.TypePuback || got.Reason.Failed() || int(got.ID) != i+1 {
			p.Fatalf("publish %d: got %s %d %#x %q", i+1, got.Type, got.ID, got.Reason, got.Properties)
		}
	}
}

// receive expects a message, and does not acknowledge it.
func (p *peer) receive(payload string) mqttpackets.Packet {
	p.Helper()
	got := p.expect(wire.TypePublish, 0)
	if string(got.Payload) != payload {
		p.Fatalf("received %.40q on %q, want %.40q", got.Payload, got.Topic, payload)
	}
	return got
}

func (p *peer) ack(m mqttpackets.Packet) {
	if m.QoS > 0 {
		p.Send((&wire.Control{ID: m.ID}).Append(nil, wire.TypePuback, p.Version))
	}
}

// ping fails if the server has sent anything else.
func (p *peer) ping() {
	p.Helper()
	p.Send([]byte{0xc0, 0})
	p.expect(wire.TypePingresp, 0)
}

func (p *peer) leave() {
	p.Helper()
	p.Send([]byte{0xe0, 0})
	p.expect(0, 0)
}
