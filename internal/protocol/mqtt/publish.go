package mqtt

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// inbound is the state of the client's publishes.
type inbound struct {
	published uint64 // the number of the last publish, as confirms count them
	aliases   map[uint32][]byte
	// staged and released wait for flushStaged. released has the packet identifiers of PUBRELs.
	staged   []staged
	released []uint16
	usesQoS2 bool
	key      []byte
	decoder  decoder
}

// unconfirmed is a publish that the client expects an answer to.
type unconfirmed struct {
	number     uint64
	id         uint16
	receipt    *mqttstore.Receipt // nil for QoS 1
	unretained error
}

// openPublisher opens channel 0.
func (c *connection) openPublisher(p rabbit.ChannelProtocol) (err error) {
	c.SetClientID(c.server.topics.key(c.clientID))
	if c.channels[0], err = c.OpenChannel(0, p); err != nil {
		return err
	}
	return c.channels[0].EnableConfirms()
}

// receive handles PUBLISH.
func (c *connection) receive(p wire.Packet) error {
	var m wire.Publish
	if err := m.Parse(p, c.version); err != nil {
		return err
	}
	if err := c.resolveAlias(&m); err != nil {
		return err
	}
	if err := c.checkMessage(&m); err != nil {
		return err
	}
	c.warnOfDots(m.Topic)
	x := staged{Publish: m}
	if !isStaged(p) {
		return c.publish(&x)
	}
	if m.QoS == 2 {
		c.takeReceipt(&x)
	}
	c.staged = append(c.staged, x)
	return nil
}

func (c *connection) resolveAlias(m *wire.Publish) error {
	alias, ok := m.Properties.Number(wire.TopicAlias)
	switch {
	case !ok:
	case alias == 0 || alias > maxAliases:
		return wire.Errorf(wire.InvalidAlias, "the topic alias %d is not between 1 and %d", alias, maxAliases)
	case len(m.Topic) > 0:
		if c.aliases == nil {
			c.aliases = map[uint32][]byte{}
		}
		c.aliases[alias] = bytes.Clone(m.Topic)
	default:
		m.Topic, ok = c.aliases[alias]
		if !ok {
			return wire.Errorf(wire.ProtocolError, "the topic alias %d is not defined", alias)
		}
	}
	return nil
}

// checkMessage checks a publish or a will, and normalizes its topic.
func (c *connection) checkMessage(m *wire.Publish) error {
	m.Topic = c.server.topics.normalize(m.Topic)
	return checkTopic(m.Topic)
}

// warnOfDots logs the node's first message that is lost only because dots do not separate levels.
func (c *connection) warnOfDots(topic []byte) {
	s := c.server
	if bytes.IndexByte(topic, '.') < 0 || s.warnedOfDots.Load() {
		return
	}
	routable := func(m mapping) bool {
		c.key = m.appendKey(c.key[:0], topic)
		return c.Routable(s.exchange, c.key)
	}
	if !routable(s.topics) && routable(mapping{dotsSeparate: true}) && !s.warnedOfDots.Swap(true) {
		s.opts.Logger.Warn("an MQTT message is unroutable that RabbitMQ would route; set mqtt.dots-separate if dots should separate levels",
			"vhost", c.Vhost(), "topic", string(topic))
	}
}

// number gives the next publish its number, before its confirm can arrive.
func (c *connection) number(m *staged) {
	c.published++
	if m.QoS > 0 {
		c.mu.Lock()
		c.unconfirmed = append(c.unconfirmed, unconfirmed{c.published, m.ID, m.receipt, m.unretained})
		c.mu.Unlock()
	}
}

// publish routes a message, unless it is refused or repeated. It returns an error that no PUBACK can report.
func (c *connection) publish(m *staged) error {
	c.number(m)
	if m.repeated {
		c.channels[0].Skip(rabbit.Stored, nil) // in order, so after the original is synced
		return nil
	}
	err := m.refusal
	if err == nil {
		err = c.route(m)
	}
	if err == nil || m.QoS == 0 || c.version != wire.V5 || !isRefusal(err) {
		return err
	}
	c.channels[0].Skip(rabbit.Refused, err)
	return nil
}

// aim sets the destination of the next message.
func (c *connection) aim(topic []byte) *rabbit.Channel {
	c.key = c.server.topics.appendKey(c.key[:0], topic)
	c.channels[0].Route(c.server.exchange, c.key, false)
	return c.channels[0]
}

func (c *connection) route(m *staged) error {
	converted := c.decoder.convert(&m.Publish, c.clientID, c.server.topics, c)
	ch := c.aim(m.Topic)
	if m.unretained != nil {
		c.logUnretained(m)
	} else if m.Retain {
		ch.Kept()
	}
	if m.receipt != nil {
		ch.Once(c.session.DedupKey(m.receipt))
	}
	return ch.Publish(&converted)
}

// AppendConfirm implements rabbit.ChannelProtocol.
func (c *connection) AppendConfirm(b []byte, confirm rabbit.Confirm) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ack wire.Control
	expected := func() bool { return !c.refused && len(c.unconfirmed) > 0 && c.unconfirmed[0].number <= confirm.Last }
	switch err := confirm.Reason; {
	case confirm.Outcome == rabbit.Unroutable:
		ack.Reason = wire.NoSubscribers
	case err == nil:
	case c.version != wire.V5 && expected():
		c.refused = true
		c.Post(func() {
			c.sendReceived()
			c.Fail(rabbit.Publishing, err)
		})
	default:
		ack.Reason, ack.Properties = reasonOf(err), c.problem(err, 0)
		c.logRefusal(wire.TypePublish, err)
	}
	start := c.unconfirmed[:0]
	for ; expected(); c.unconfirmed = c.unconfirmed[1:] {
		b = c.appendAnswerLocked(b, &c.unconfirmed[0], ack)
	}
	if len(c.unconfirmed) == 0 {
		c.unconfirmed = start
	}
	return b
}

// appendAnswerLocked appends a PUBACK, or schedules a PUBREC. Only version 5 can learn that a message is not retained.
func (c *connection) appendAnswerLocked(b []byte, u *unconfirmed, ack wire.Control) []byte {
	ack.ID = u.id
	if u.receipt != nil && !ack.Reason.Failed() {
		// Now, so that the mark also reaches the session if the connection ends before the PUBREC.
		c.session.MarkStored(u.receipt)
	}
	if u.unretained != nil && c.version == wire.V5 && !ack.Reason.Failed() {
		ack.Reason, ack.Properties = wire.QuotaExceeded, c.problem(u.unretained, 0)
	}
	switch {
	case u.receipt == nil:
		return ack.Append(b, wire.TypePuback, c.version)
	case !c.session.KeepsReceipts(): // no write must precede the answer
		c.releaseIfRefused(&ack)
		return ack.Append(b, wire.TypePubrec, c.version)
	}
	c.received = append(c.received, ack)
	if len(c.received) == 1 {
		c.Post(c.sendReceived)
	}
	return b
}
