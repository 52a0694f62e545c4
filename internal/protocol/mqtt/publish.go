package mqtt

import (
	"bytes"
	"cmp"
	"maps"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// inbound is the state of the client's publishes.
type inbound struct {
	published uint64 // the number of the last publish, as confirms count them
	aliases   map[uint32][]byte
	// unreleased has the packet identifiers of QoS 2 whose PUBREL has not come.
	unreleased map[uint16]struct{}
	// retaining are consecutive retained messages, which are stored with one sync. They alias the input.
	retaining []wire.Publish
	key       []byte
	decoder   decoder
}

// unconfirmed is a publish that the client expects an answer to.
type unconfirmed struct {
	number uint64
	id     uint16
	answer wire.Type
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
	switch {
	case m.QoS == 2 && c.isRepeated(m.ID):
		c.flushRetaining()
		if !c.closing() {
			c.number(&m)
			c.channels[0].Skip(rabbit.Stored, nil) // in order, so after the original is synced
		}
	case m.Retain:
		c.retaining = append(c.retaining, m)
	default:
		return c.publish(&m, nil)
	}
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
	if m.QoS == 2 && c.version == wire.V5 {
		return wire.Errorf(wire.UnsupportedQoS, "QoS 2 is not offered; use QoS 1")
	}
	m.Topic = c.server.topics.normalize(m.Topic)
	return checkTopic(m.Topic)
}

// isRepeated notes a packet identifier of QoS 2, and reports whether it is in use.
func (c *connection) isRepeated(id uint16) bool {
	if c.unreleased == nil {
		c.unreleased = map[uint16]struct{}{}
		c.Broker().Metadata.LogIgnored(ignored.MQTTPublish, c.Vhost(), "MQTT clients", "", maps.All(map[string]string{"qos-2": "true"}))
	}
	_, repeated := c.unreleased[id]
	c.unreleased[id] = struct{}{}
	return repeated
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
func (c *connection) number(m *wire.Publish) {
	c.published++
	if m.QoS > 0 {
		c.mu.Lock()
		c.unconfirmed = append(c.unconfirmed, unconfirmed{c.published, m.ID, wire.TypePuback + wire.Type(m.QoS-1)})
		c.mu.Unlock()
	}
}

// publish routes a message, unless err has refused it. It returns an error that no PUBACK can report.
func (c *connection) publish(m *wire.Publish, err error) error {
	c.number(m)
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

func (c *connection) route(m *wire.Publish) error {
	converted := c.decoder.convert(m, c.clientID, c.server.topics, c)
	ch := c.aim(m.Topic)
	if m.Retain {
		ch.Kept()
	}
	return ch.Publish(&converted)
}

// flushRetaining stores the retained messages that have been collected, and then routes them.
func (c *connection) flushRetaining() {
	all := c.retaining
	c.retaining = nil
	if len(all) == 0 {
		return
	}
	for i, err := range c.retain(all) {
		if c.closing() {
			return
		}
		if err := c.publish(&all[i], err); err != nil {
			c.fail(wire.TypePublish, err)
		}
	}
}

// retain stores messages and returns the error of each.
func (c *connection) retain(all []wire.Publish) []error {
	errs := make([]error, len(all))
	var writes sync.WaitGroup
	for i := range all {
		m := &all[i]
		errs[i] = c.Request(false, func() error { return c.checkRetained(m) })
		if errs[i] == nil {
			writes.Add(1)
			c.Broker().MQTT.Retain(c.Client, c.Vhost(), retainedOf(m, c.clientID, c.Now()), func(err error) { errs[i] = err; writes.Done() })
		}
	}
	writes.Wait()
	return errs
}

// checkRetained refuses to retain a message that no queue would get.
func (c *connection) checkRetained(m *wire.Publish) error {
	ch := c.aim(m.Topic)
	if len(m.Payload) > mqttstore.MaxBytes { // before Check copies it
		return cmp.Or(ch.CheckRoute(), mqttstore.ErrRetainedTooLarge)
	}
	return ch.Check(new(c.decoder.convert(m, c.clientID, c.server.topics, c)))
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
		c.Post(func() { c.Fail(rabbit.Publishing, err) })
	default:
		ack.Reason, ack.Properties = reasonOf(err), c.problem(err, 0)
		c.logRefusal(wire.TypePublish, err)
	}
	start := c.unconfirmed[:0]
	for ; expected(); c.unconfirmed = c.unconfirmed[1:] {
		ack.ID = c.unconfirmed[0].id
		b = ack.Append(b, c.unconfirmed[0].answer, c.version)
	}
	if len(c.unconfirmed) == 0 {
		c.unconfirmed = start
	}
	return b
}
