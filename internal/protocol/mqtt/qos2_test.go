package mqtt

import (
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

// offer sends a message of QoS 2 on the topic t with the identifier 1, and waits for its PUBREC.
func (p *peer) offer(payload string) *peer {
	p.Helper()
	p.send(msg("t", payload, 2))
	p.expect(wire.TypePubrec, 0)
	return p
}

func (p *peer) complete() *peer {
	p.Helper()
	p.Send(mqttpackets.Release(1))
	p.expect(wire.TypePubcomp, 0)
	return p
}

// receivesOnly fails unless the subscriber of t has been sent exactly these messages.
func (n *node) receivesOnly(s *peer, payloads ...string) {
	n.Helper()
	n.connect("last").publish(msg("t", "end", 1))
	for _, payload := range append(payloads, "end") {
		s.ack(s.receive(payload))
	}
}

func persistent(v wire.Version) wire.Connect {
	return wire.Connect{Version: v, ClientID: []byte("p"), Properties: lasting()}
}

// claim takes the persistent session over, without a connection.
func (n *node) claim() *mqttstore.Session {
	session, err := broker.AwaitValue(func(done func(*mqttstore.Session, error)) {
		n.broker.MQTT.Connect(nil, &mqttstore.Claim{Tenant: "/", ClientID: "p", Who: guest, Expiry: time.Hour, Evict: func(error) {}}, done)
	})
	if err != nil {
		n.Fatal(err)
	}
	return session
}

func TestQoS2IsNotRepeatedWithinAConnection(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("t", 2)
	for v := wire.V31; v <= wire.V5; v++ {
		for _, m := range []wire.Connect{{Version: v, CleanStart: true}, persistent(v)} {
			n.connectWith(m).offer("a").offer("a").complete().offer("a").complete().offer("b").complete().leave()
			n.receivesOnly(s, "a", "a", "b")
		}
	}
}

func TestQoS2IsNotRepeatedAtAnotherNode(t *testing.T) {
	c := brokertest.RunningCluster(t, nil)
	n, other := serve(t, c.Data, 128), serve(t, c.Gateway, 128)
	s := n.connect("s").subscribe("t", 1)
	for v := wire.V31; v <= wire.V5; v++ {
		n.connectWith(persistent(v)).offer("a").Close()
		other.connectWith(persistent(v)).offer("a").complete().Close()
		n.connectWith(persistent(v)).complete().offer("a").Close() // the identifier is released, so this is a new message
		other.connectWith(persistent(v)).complete().leave()
		n.receivesOnly(s, "a", "a")
	}
}

// The connection ends while the messages are being synced, so no PUBREC is sent.
func TestACutMarksWhatTheQueuesHave(t *testing.T) {
	n, all := start(t), slices.Repeat([]wire.Publish{msg("t", "a", 2)}, 50)
	n.bindQueue("q", "t", nil, nil)
	for range 20 { // the end races with the sync
		p := n.connectWith(wire.Connect{ClientID: []byte("p"), CleanStart: true, Properties: lasting()})
		p.send(all...)
		p.Conn.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, p)
		session := n.claim()
		for i := range all {
			if _, repeated := session.Receive(uint16(i+1), []byte("t"), []byte("a")); !repeated {
				t.Fatalf("only its deduplication key, which expires, would hold a resend of message %d back", i+1)
			}
		}
		session.End(0, false, func() {})
	}
}

// The former connection has appended the message, and its node has failed before the mark was stored.
func TestAnUnmarkedResendIsSkippedByItsQueues(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("t", 1)
	session := n.claim()
	m := staged{Publish: msg("t", "a", 2)}
	m.receipt, _ = session.Receive(1, m.Topic, m.Payload)
	if err := broker.Await(session.SaveReceipts); err != nil {
		t.Fatal(err)
	}
	n.act(func(client *rabbit.Client) error {
		c := n.server.newConnection(client)
		c.session = session
		if err := c.openPublisher(&willPublisher{connection: c}); err != nil {
			return err
		}
		return c.route(&m)
	})
	session.End(time.Hour, false, func() {})
	p := n.connectWith(persistent(wire.V5))
	p.send(msg("t", "a", 2), msg("t", "b", 1))
	p.Next()
	p.Next()
	n.receivesOnly(s, "a", "b")
}

func TestAnIdentifierWithAnotherMessageIsNoResend(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("t", 1)
	n.connectWith(persistent(wire.V311)).offer("a").Close()
	n.connectWith(persistent(wire.V311)).offer("b").Close() // the client has restarted without its own state
	n.connectWith(wire.Connect{ClientID: []byte("p"), CleanStart: true, Properties: lasting()}).offer("b")
	n.receivesOnly(s, "a", "b", "b")
}

func TestASessionThatIsNotPresentHasNoIdentifiers(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("t", 1)
	n.connectWith(persistent(wire.V5)).subscribe("other", 1).offer("a").leave()
	n.act(func(c *rabbit.Client) error {
		_, err := c.DeleteQueue(mqttstore.QueueName("p", 1), false, false)
		return err
	})
	n.connectWith(persistent(wire.V5)).offer("a")
	n.receivesOnly(s, "a", "a")
}

func TestARefusalFreesTheIdentifier(t *testing.T) {
	n := start(t)
	n.bindQueue("full", "t", field.Table(nil).AppendInt("x-max-length", 0).AppendString("x-overflow", "reject-publish"), nil)
	s := n.connect("s").subscribe("t", 1)
	for _, m := range []wire.Connect{{CleanStart: true}, persistent(wire.V5)} {
		p := n.connectWith(m)
		for range 2 {
			p.send(msg("t", "a", 2))
			p.expect(wire.TypePubrec, wire.QuotaExceeded)
			s.receive("a")
		}
	}
}

func TestEveryIdentifierCanBeInFlight(t *testing.T) {
	if testing.Short() {
		t.Skip("it has 65,535 messages")
	}
	n, all := start(t), []wire.Publish(nil)
	n.bindQueue("q", "t", nil, nil)
	var releases []byte
	for i := range math.MaxUint16 {
		all, releases = append(all, msg("t", strconv.Itoa(i), 2)), append(releases, mqttpackets.Release(uint16(i+1))...)
	}
	var p *peer
	expectAll := func(answer wire.Type) {
		for i := range all {
			if got := p.expect(answer, 0); int(got.ID) != i+1 {
				t.Fatalf("%s %d came at place %d", answer, got.ID, i+1)
			}
		}
	}
	for range 2 {
		p = n.connectWith(persistent(wire.V5))
		go p.send(all...)
		expectAll(wire.TypePubrec)
	}
	go p.Send(releases)
	expectAll(wire.TypePubcomp)
	if log, _ := n.broker.Queue("/", "q").Partition().Log(); log.Bounds().Stable != math.MaxUint16 {
		t.Errorf("the queue has %d messages", log.Bounds().Stable)
	}
}

func TestAWillOfQoS2(t *testing.T) {
	n := start(t)
	s := n.connect("s").subscribe("t", 2)
	n.connectWith(wire.Connect{HasWill: true, Will: msg("t", "lost", 2)}).Close()
	s.receive("lost")
}

// The previous release cannot read a session with receipts.
func TestQoS2BeforeTheUpgradeIsFinished(t *testing.T) {
	n := serve(t, brokertest.RunningAtOldestLevel(t), 128)
	s := n.connect("s").subscribe("t", 1)
	n.connectWith(persistent(wire.V5)).offer("a").offer("a").Close()
	n.connectWith(persistent(wire.V5)).offer("a").complete()
	n.receivesOnly(s, "a", "a")
}
