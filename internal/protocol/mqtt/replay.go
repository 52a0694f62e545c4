package mqtt

import (
	"container/list"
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
	// debts has, by filter, the subscriptions whose retained messages are not all sent and acknowledged.
	debts map[string]*debt
	// owed lists those that have not been sent all their messages, in order. cursor is the progress of the first.
	owed   list.List
	cursor cursor
	// retainedInFlight has the unacknowledged retained messages, by packet identifier.
	retainedInFlight map[uint16]*debt
	settledDebts     bool // the session's stored state may list a debt that has ended
	replayDue        bool // sendRetained is scheduled
}

// debt is a subscription that is being sent its retained messages.
type debt struct {
	*subscription
	place    *list.Element // in replay.owed; nil once all messages are sent
	inFlight int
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
	if c.owed.Len() == 1 {
		c.cursor = first
	}
	return nil
}

func (r *replay) owe(s *subscription) {
	if former := r.debts[s.filter]; former != nil {
		r.forgive(former.subscription)
	}
	if r.debts == nil {
		r.debts, r.retainedInFlight = map[string]*debt{}, map[uint16]*debt{}
	}
	d := &debt{subscription: s}
	r.debts[s.filter], d.place = d, r.owed.PushBack(d)
}

// forgive undoes owe.
func (r *replay) forgive(s *subscription) {
	if d := r.debts[s.filter]; d != nil && d.subscription == s {
		delete(r.debts, s.filter)
		r.stopSending(d)
	}
}

func (r *replay) stopSending(d *debt) {
	if d.place == nil {
		return
	}
	if d.place == r.owed.Front() {
		r.cursor = cursor{}
	}
	r.owed.Remove(d.place)
	d.place = nil
}

// settle ends a debt if nothing is left to send or to acknowledge.
func (r *replay) settle(d *debt) {
	if d.place == nil && d.inFlight == 0 && r.debts[d.filter] == d {
		delete(r.debts, d.filter)
		r.settledDebts = true
	}
}

// retainedAcknowledged handles the PUBACK of a retained message.
func (r *replay) retainedAcknowledged(id uint16) {
	d := r.retainedInFlight[id]
	delete(r.retainedInFlight, id)
	d.inFlight--
	r.settle(d)
}

// owedHashes returns savedState.owed.
func (r *replay) owedHashes() (hashes []uint64) {
	for filter, d := range r.debts {
		if d.qos == 1 {
			hashes = append(hashes, xxhash.Sum64String(filter))
		}
	}
	slices.Sort(hashes)
	return hashes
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
	if first := c.owed.Front(); first != nil {
		d := first.Value.(*debt)
		if err := c.sendPage(d); err != nil {
			return err
		}
		if c.cursor.atEnd() {
			c.stopSending(d)
			c.settle(d)
		}
	}
	if c.owed.Len() > 0 {
		if len(c.cursor.page) == 0 { // otherwise a PUBACK continues
			c.continueRetained()
		}
		return nil
	}
	c.channels[0].Resume(0)
	if room := c.receiveMax - len(c.retainedInFlight); room > 0 && c.channels[1] != nil {
		c.channels[1].Resume(room)
	}
	if len(c.retainedInFlight) > 0 {
		return nil
	}
	c.debts, c.retainedInFlight = nil, nil // an idle connection keeps no maps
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
func (c *connection) sendPage(d *debt) error {
	at, s := &c.cursor, d.subscription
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
			b = c.appendRetained(b, d, &at.page[0])
		}
		return b
	})
	return nil
}

func (c *connection) appendRetained(b []byte, d *debt, r *mqttstore.Retained) []byte {
	s := d.subscription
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
		c.retainedInFlight[m.ID] = d
		d.inFlight++
	}
	return m.Append(b, c.version)
}
