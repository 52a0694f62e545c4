package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// retain stores the messages that have the RETAIN flag, and sets their outcomes. It waits while a resource alarm
// refuses one, and then repeats the later ones too, so that each topic ends with its last message.
func (c *connection) retain(all []staged) {
	var pending []*staged
	for i := range all {
		if m := &all[i]; m.Retain && !m.repeated {
			m.refusal = c.Request(false, func() error { return c.checkRetained(m) })
			if m.refusal == nil {
				pending = append(pending, m)
			}
		}
	}
	_ = c.AfterAlarms(func() error { // each message has its own error
		c.storeRetained(pending)
		for i, m := range pending {
			if rabbit.IsAlarm(m.refusal) {
				pending = pending[i:]
				return m.refusal
			}
		}
		return nil
	})
}

// checkRetained refuses to retain a message that no queue would get. If a resource alarm would hold the message back
// from its queues, it waits here: new subscribers must not get a message that the others may never see.
func (c *connection) checkRetained(m *staged) error {
	c.key = c.server.topics.appendKey(c.key[:0], m.Topic)
	if c.Routable(c.server.exchange, c.key) {
		if err := c.AwaitPublishing(); err != nil {
			return err
		}
	}
	ch := c.aim(m.Topic)
	if len(m.Payload) > c.Broker().MQTT.MaxRetained() { // before Check copies it
		return cmp.Or(ch.CheckRoute(), ch.CheckSize(len(m.Payload)))
	}
	return ch.Check(new(c.decoder.convert(&m.Publish, c.clientID, c.server.topics, c)))
}

// storeRetained writes messages at the same time. If a topic's last message does not fit, its former one is deleted:
// a new subscriber would take that for the current state.
func (c *connection) storeRetained(all []*staged) {
	c.writeRetained(all, func(m *staged) *mqttstore.Retained { return retainedOf(&m.Publish, c.clientID, c.Now()) })
	var outdated []*staged
	last := make(map[string]*staged)
	for _, m := range all {
		m.unretained = nil
		if doesNotFit(m.refusal) {
			m.unretained, m.refusal = fmt.Errorf("the message on %q is delivered, but not retained: %w", m.Topic, m.refusal), nil
			last[string(m.Topic)] = m
		} else if len(last) > 0 {
			delete(last, string(m.Topic))
		}
	}
	for _, m := range last {
		outdated = append(outdated, m)
	}
	c.writeRetained(outdated, func(m *staged) *mqttstore.Retained { return &mqttstore.Retained{Topic: string(m.Topic)} })
}

// writeRetained stores a value for each message, and leaves the result in its refusal.
func (c *connection) writeRetained(all []*staged, value func(*staged) *mqttstore.Retained) {
	var writes sync.WaitGroup
	for _, m := range all {
		writes.Add(1)
		c.Broker().MQTT.Retain(c.Client, c.Vhost(), value(m), func(err error) {
			m.refusal = err
			writes.Done()
		})
	}
	writes.Wait()
}

// logUnretained warns of a message that does not fit. Clients before version 5 learn nothing of it.
func (c *connection) logUnretained(m *staged) {
	if c.mayLog() {
		c.server.opts.Logger.Warn("an MQTT message cannot be retained, and its topic's former retained message is deleted",
			"vhost", c.Vhost(), "client_id", c.clientID, "bytes", len(m.Payload), "error", m.unretained)
	}
}

func doesNotFit(err error) bool {
	return errors.Is(err, mqttstore.ErrRetainedTooLarge) || errors.Is(err, items.ErrFull) || errors.Is(err, item.ErrTooMany)
}
