package mqtt

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// replay is the state of sending retained messages to new subscriptions.
type replay struct {
	// owed are the subscriptions that have not been sent all their retained messages, in order.
	owed []*subscription
	// cursor is the progress of owed[0].
	cursor cursor
	// unacknowledged is savedState.owed. It is cleared when nothing is owed or in flight.
	unacknowledged   map[uint64]struct{}
	retainedInFlight int
	replayDue        bool // sendRetained is scheduled
}

// cursor is a position among the retained messages of a filter. The zero value is the start.
type cursor struct {
	page []mqttstore.Retained // not sent yet
	next string
	last bool // no page follows
	// guard checks the right to the filter. It is nil before the first page is sent.
	guard *guard.Guard
}

func (at *cursor) atEnd() bool { return at.last && len(at.page) == 0 }

func (c *connection) readPage(at *cursor, s *subscription) error {
	return broker.Await(func(done func(error)) {
		c.Broker().MQTT.FindRetained(c.Vhost(), s.filter, at.next, func(page []mqttstore.Retained, next string, err error) {
			at.page, at.next, at.last = page, next, next == ""
			done(err)
		})
	})
}

// findRetained notes that a subscription must be sent its retained messages, if it has any.
func (c *connection) findRetained(s *subscription) error {
	var first cursor
	if err := c.readPage(&first, s); err != nil || first.atEnd() {
		return err
	}
	c.owe(s)
	if len(c.owed) == 1 {
		c.cursor = first
	}
	return nil
}

func (r *replay) owe(s *subscription) {
	r.forgive(s)
	r.owed = append(r.owed, s)
	if s.qos == 1 {
		if r.unacknowledged == nil {
			r.unacknowledged = map[uint64]struct{}{}
		}
		r.unacknowledged[xxhash.Sum64String(s.filter)] = struct{}{}
	}
}

// forgive undoes owe.
func (r *replay) forgive(s *subscription) {
	if len(r.owed) > 0 && r.owed[0] == s {
		r.cursor = cursor{}
	}
	r.owed = slices.DeleteFunc(r.owed, func(x *subscription) bool { return x == s })
	delete(r.unacknowledged, xxhash.Sum64String(s.filter))
}

// pause holds back the deliveries from queues, until sendRetained has nothing left to send.
func (c *connection) pause() {
	for _, ch := range c.channels {
		if ch != nil {
			ch.Pause()
		}
	}
}

// sendRetained sends one page of retained messages, or resumes the channels after the last one.
func (c *connection) sendRetained() error {
	if len(c.owed) > 0 {
		if err := c.sendPage(c.owed[0]); err != nil {
			return err
		}
		if c.cursor.atEnd() {
			c.owed, c.cursor = c.owed[1:], cursor{}
		}
	}
	if len(c.owed) > 0 {
		if len(c.cursor.page) == 0 { // otherwise a PUBACK continues
			c.continueRetained()
		}
		return nil
	}
	c.channels[0].Resume(0)
	if room := c.receiveMax - c.retainedInFlight; room > 0 && c.channels[1] != nil {
		c.channels[1].Resume(room)
	}
	if c.retainedInFlight == 0 {
		c.unacknowledged = nil
	}
	return c.save()
}

// continueRetained calls sendRetained when the client can take more. The reader handles input meanwhile.
func (c *connection) continueRetained() {
	if c.replayDue {
		return
	}
	c.replayDue = true
	c.WhenWritable(func() {
		c.replayDue = false
		if c.closing() {
			return
		}
		if err := c.sendRetained(); err != nil {
			c.close("delivery", err)
		}
	})
}

// sendPage sends the current or next page, as far as the client's Receive Maximum allows.
func (c *connection) sendPage(s *subscription) error {
	at := &c.cursor
	if at.guard == nil {
		at.guard = c.NewGuard(func() error { return c.CheckBinding(c.binding(mqttstore.QueueName(c.clientID, s.qos), s)) })
	}
	if len(at.page) == 0 {
		if err := c.readPage(at, s); err != nil {
			return err
		}
	}
	memory, size := c.Answers().NewReservation(), 0
	for i := range at.page {
		size += len(at.page[i].Topic) + len(at.page[i].Properties) + len(at.page[i].Payload)
	}
	if memory.Await(size) != nil {
		return rabbit.ErrClosed
	}
	defer memory.Release()
	if err := at.guard.Check(); err != nil {
		return err
	}
	c.Send(func(b []byte) []byte {
		c.mu.Lock()
		defer c.mu.Unlock()
		for ; len(at.page) > 0 && (min(s.qos, at.page[0].QoS) == 0 || len(c.inFlight) < c.receiveMax); at.page = at.page[1:] {
			b = c.appendRetained(b, s, &at.page[0])
		}
		return b
	})
	return nil
}

func (c *connection) appendRetained(b []byte, s *subscription, r *mqttstore.Retained) []byte {
	m := wire.Publish{QoS: min(s.qos, r.QoS), Retain: true, Topic: []byte(r.Topic), Properties: slices.Clip(r.Properties), Payload: r.Payload}
	if r.Expires != 0 {
		m.Properties = appendExpiry(m.Properties, r.Expires-c.Now())
	}
	if s.id != 0 {
		m.Properties = m.Properties.AppendNumber(wire.SubscriptionID, s.id)
	}
	if err := c.checkFits(&m); err != nil {
		c.logRefusal(wire.TypePublish, err)
		c.channels[0].CountSkipped()
		return b
	}
	if m.QoS == 1 {
		m.ID = c.track(retainedTag)
		c.retainedInFlight++
	}
	return m.Append(b, c.version)
}
