package mqtt

import (
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
)

// Retained messages and the packets of QoS 2 need a write of their own before they take effect. Consecutive ones
// are staged, so that they share that write's sync.

// staged is a PUBLISH that waits for its retained message or its receipt to be stored. It aliases the input.
type staged struct {
	wire.Publish
	// receipt is nil unless the QoS is 2. repeated is set if the queues already have the message, or are getting it.
	receipt  *mqttstore.Receipt
	repeated bool
	// refusal keeps the message from being routed. unretained is why it is only routed.
	refusal, unretained error
}

// isStaged reports whether handling a packet may stage it.
func isStaged(p wire.Packet) bool {
	return p.Retains() || p.IsQoS2() || p.Type == wire.TypePubrel
}

// passesStaged reports whether a packet may be handled before the staged ones have taken effect.
func (c *connection) passesStaged(p wire.Packet) bool {
	return (isStaged(p) || p.Type == wire.TypePuback) && len(c.staged)+len(c.released) < maxStaged
}

// flushStaged stores what the staged packets need, routes their messages, and answers the PUBRELs.
func (c *connection) flushStaged() {
	all, released := c.staged, c.released
	c.staged, c.released = nil, nil
	if len(all)+len(released) == 0 || c.closing() {
		return
	}
	if err := c.saveReceipts(); err != nil {
		c.fail(wire.TypePublish, err)
		return
	}
	c.completeReleases(released)
	c.retain(all)
	for i := 0; i < len(all) && !c.closing(); i++ {
		if err := c.publish(&all[i]); err != nil {
			c.fail(wire.TypePublish, err)
		}
	}
}
