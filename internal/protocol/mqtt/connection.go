package mqtt

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// connection is the state of a connection. It is also the rabbit.ChannelProtocol of its channels.
type connection struct {
	*rabbit.Client
	server *Server
	negotiated
	// channels are indexed by the QoS of their deliveries, and nil until they are needed.
	channels    [2]*rabbit.Channel
	session     *mqttstore.Session // nil before CONNECT
	finished    bool               // the session has ended
	accepted    bool               // CONNACK was sent
	saidGoodbye bool               // the client has cancelled its will
	evicted     error              // why the connection is being drained, if it has lost its session
	refusals    atomic.Uint32
	saved       []byte // the session's stored state
	inbound
	replay
	unanswered

	mu          sync.Mutex         // guards the following; the reader may read sources without it
	sources     map[string]*source // by the name of the queue, which is also the consumer tag
	unconfirmed []unconfirmed
	received    []wire.Control // the PUBRECs that wait for sendReceived
	refused     bool           // version 3 is being disconnected for a refused publish, and gets no further PUBACK
	outbound
}

// negotiated holds the values of CONNECT.
type negotiated struct {
	version          wire.Version
	clientID         string
	keepAlive        uint16        // seconds
	expiry           time.Duration // of the session
	receiveMax       int
	maxPacket        uint32 // that the client accepts
	declinesProblems bool
	bridge           bool // the client is a broker, which must not get its own messages back
}

func (s *Server) newConnection(client *rabbit.Client) *connection {
	return &connection{
		Client: client, server: s, sources: map[string]*source{},
		negotiated: negotiated{version: wire.V311, receiveMax: s.opts.MaxInFlight, maxPacket: math.MaxUint32},
	}
}

// Traits implements rabbit.Protocol. CONNECT makes the client ask again.
func (c *connection) Traits() rabbit.Traits {
	return [...]rabbit.Traits{
		{Name: "mqtt", Label: "mqtt310", Title: "MQTT 3-1"},
		{Name: "mqtt", Label: "mqtt311", Title: "MQTT 3-1-1"},
		{Name: "mqtt", Label: "mqtt50", Title: "MQTT 5-0"},
	}[c.version-wire.V31]
}

// Describe implements rabbit.Protocol.
func (c *connection) Describe(info *rabbit.ConnectionInfo) {
	info.ClientID, info.Heartbeat = c.clientID, c.keepAlive
	info.Properties = field.Table(nil).AppendString("client_id", c.clientID)
}

// Blocked implements rabbit.Protocol. MQTT has no packet for it.
func (*connection) Blocked(string) {}

func (c *connection) closing() bool { return c.Phase() == rabbit.Closing }

// packetLimit returns the size of the largest packet that the client may send now.
func (c *connection) packetLimit() int {
	if !c.accepted {
		return maxConnect
	}
	return c.server.opts.MaxPacket
}

// Feed implements rabbit.Protocol.
func (c *connection) Feed(b []byte) (n, need int, _ error) {
	for !c.closing() {
		p, size, err := wire.Split(b[n:], c.packetLimit())
		complete := size > 0 && size <= len(b)-n
		if !complete || !c.passesStaged(p) {
			c.flushStaged()
		}
		if !complete || !c.passesUnanswered(p) {
			c.answerSubscriptions()
		}
		switch {
		case c.closing():
		case err != nil:
			c.fail(p.Type, err)
		case !complete:
			return n, size, nil
		default:
			n += size
			if err := c.handle(p); err != nil {
				c.flushStaged()
				c.answerSubscriptions()
				c.fail(p.Type, err)
			}
		}
	}
	c.Finish() // now, because the session's next owner must not wait until this client has read its output
	return len(b), 0, rabbit.ErrClosed
}

// FeedNonBlocking implements rabbit.Protocol, for pings, acknowledgements and messages that are not staged.
func (c *connection) FeedNonBlocking(b []byte) int {
	p, size, _ := wire.Split(b, c.packetLimit())
	t := p.Type
	if size == 0 || size > len(b) || isStaged(p) || t != wire.TypePublish && t != wire.TypePuback && t != wire.TypePingreq {
		return 0
	}
	if err := c.handle(p); err != nil {
		c.Defer(func() { c.fail(t, err) })
	}
	return size
}

// handle handles one packet. An error closes the connection.
func (c *connection) handle(p wire.Packet) error {
	if c.accepted == (p.Type == wire.TypeConnect) {
		return wire.Errorf(wire.ProtocolError, "a connection starts with its only CONNECT")
	}
	switch p.Type {
	case wire.TypeConnect:
		return c.connect(p)
	case wire.TypePublish:
		return c.receive(p)
	case wire.TypeSubscribe, wire.TypeUnsubscribe:
		return c.changeSubscriptions(p)
	case wire.TypePuback, wire.TypePubrel, wire.TypePingreq, wire.TypeDisconnect:
		return c.control(p)
	default:
		return wire.Errorf(wire.ProtocolError, "the server expects no %s", p.Type)
	}
}

func (c *connection) control(p wire.Packet) error {
	var m wire.Control
	if err := m.Parse(p, c.version); err != nil {
		return err
	}
	switch p.Type {
	case wire.TypePuback:
		return c.acknowledge(m.ID, m.Reason)
	case wire.TypePubrel:
		c.release(m.ID)
	case wire.TypePingreq:
		c.send(wire.TypePingresp, wire.Control{})
	default:
		return c.leave(&m)
	}
	return nil
}

func (c *connection) send(t wire.Type, m wire.Control) {
	c.Send(func(b []byte) []byte { return m.Append(b, t, c.version) })
}

// leave handles the client's DISCONNECT.
func (c *connection) leave(m *wire.Control) error {
	if seconds, ok := m.Properties.Number(wire.SessionExpiry); ok {
		if c.expiry == 0 && seconds != 0 {
			return wire.Errorf(wire.ProtocolError, "DISCONNECT cannot prolong a session that was to end with its connection")
		}
		c.setExpiry(seconds)
	}
	c.saidGoodbye = m.Reason == wire.Success
	c.Leave()
	for queue, from := range c.sources {
		if from.member != nil {
			_ = c.prolongShared(queue) // DISCONNECT has no answer that could report an error
			c.endShared(queue)
		}
	}
	c.BeginClose()
	return nil
}

// fail closes the connection because of a packet. Earlier publishes still get their acknowledgements.
func (c *connection) fail(t wire.Type, err error) {
	c.AwaitPending()
	if c.usesQoS2 && !c.closing() {
		c.channels[0].AwaitConfirms()
		c.sendReceived()
	}
	c.close(t.String(), err)
}

func (c *connection) close(operation string, err error) {
	if c.closing() {
		return
	}
	if !errors.Is(err, rabbit.ErrClosed) {
		c.LogRefusal(operation, err.Error(), err)
	}
	c.BeginClose()
	c.announceClose(err)
}

// announceClose tells the client why the connection ends, as far as its version can.
func (c *connection) announceClose(err error) {
	reason, text := reasonOf(err), c.reasonString(err, 0)
	switch {
	case !c.accepted:
		if reason == wire.SessionTakenOver || reason == wire.Administrative { // CONNACK lacks these
			reason = wire.ServerUnavailable
		}
		c.Send(func(b []byte) []byte { return wire.AppendConnack(b, c.version, false, reason, text) })
	case c.version == wire.V5:
		if reason == wire.ServerUnavailable { // DISCONNECT lacks it
			reason = wire.Unspecified
		}
		c.send(wire.TypeDisconnect, wire.Control{Reason: reason, Properties: text})
	}
	c.startBurst() // no answer will come
}

// startBurst makes the reader call Feed, and submit its work, without further input.
func (c *connection) startBurst() { c.Post(func() {}) }

// Disconnect implements rabbit.Protocol.
func (c *connection) Disconnect(reason string) {
	switch {
	case c.evicted != nil:
		c.server.opts.Logger.Info("closing an MQTT connection", "client", c.Address(), "client_id", c.clientID, "reason", c.evicted)
		c.announceClose(c.evicted)
	case c.WasShed():
		c.announceClose(wire.Errorf(wire.UseAnotherServer, "%s", reason))
	case reason == rabbit.ShutdownReason:
		c.announceClose(wire.Errorf(wire.ShuttingDown, "the server is shutting down"))
	default:
		c.announceClose(wire.Errorf(wire.Administrative, "%s", reason))
	}
}

// Fail implements rabbit.ChannelProtocol.
func (c *connection) Fail(during rabbit.Activity, err error) {
	if during == rabbit.Publishing {
		c.close(wire.TypePublish.String(), err)
		return
	}
	c.close("delivery", err)
}

// Cancelled implements rabbit.ChannelProtocol. MQTT cannot end a single subscription.
func (c *connection) Cancelled(s *rabbit.Subscription, reason error) {
	c.Post(func() { c.close("delivery", wire.Errorf(wire.Administrative, "queue '%s': %v", s.Tag(), reason)) })
}
