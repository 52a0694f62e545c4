package mqtt

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
)

// This file receives messages of QoS 2, in the steps that mqttstore/receipts.go describes. No PUBREC or PUBCOMP is
// sent before the session has stored what that packet tells the client.

// takeReceipt looks a message of QoS 2 up in the session.
func (c *connection) takeReceipt(m *staged) {
	if !c.usesQoS2 && c.expiry > 0 && !c.session.KeepsReceipts() {
		c.Broker().Metadata.LogIgnored(ignored.MQTTPublish, c.Vhost(), "MQTT clients", "", maps.All(map[string]string{"qos-2": "true"}))
	}
	c.usesQoS2 = true
	m.receipt, m.repeated = c.session.Receive(m.ID, m.Topic, m.Payload)
}

// release handles PUBREL.
func (c *connection) release(id uint16) {
	if slices.ContainsFunc(c.staged, func(m staged) bool { return m.receipt != nil && m.ID == id }) {
		c.flushStaged() // the client has not waited for PUBREC
	}
	if !c.closing() {
		c.usesQoS2 = true
		c.session.Release(id)
		c.released = append(c.released, id)
	}
}

// saveReceipts returns when the session's receipts are durable.
func (c *connection) saveReceipts() error {
	if !c.usesQoS2 {
		return nil
	}
	return c.AfterAlarms(func() error { return broker.Await(c.session.SaveReceipts) })
}

// completeReleases sends PUBCOMP, after saveReceipts.
func (c *connection) completeReleases(ids []uint16) {
	if len(ids) == 0 {
		return
	}
	c.Send(func(b []byte) []byte {
		for _, id := range ids {
			b = (&wire.Control{ID: id}).Append(b, wire.TypePubcomp, c.version)
		}
		return b
	})
}

// releaseIfRefused frees the packet identifier of a PUBREC with an error, which no PUBREL follows.
func (c *connection) releaseIfRefused(answer *wire.Control) {
	if answer.Reason.Failed() {
		c.session.Release(answer.ID)
	}
}

// sendReceived sends the PUBRECs that are due, once the session has stored their outcomes.
func (c *connection) sendReceived() {
	c.mu.Lock()
	all := c.received
	c.received = nil
	c.mu.Unlock()
	if len(all) == 0 || c.closing() {
		return
	}
	for i := range all {
		c.releaseIfRefused(&all[i])
	}
	if err := c.saveReceipts(); err != nil {
		c.close(wire.TypePublish.String(), err)
		return
	}
	if c.closing() {
		return
	}
	c.Send(func(b []byte) []byte {
		for _, answer := range all {
			b = answer.Append(b, wire.TypePubrec, c.version)
		}
		return b
	})
}
