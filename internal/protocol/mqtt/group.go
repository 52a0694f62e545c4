package mqtt

import (
	"cmp"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// A shared subscription is a queue that its members consume. It does not know its offline members:
// it expires sharedGrace after the longest session that has joined it would. Likewise, it has the length
// limit of QoS 0 until a member of QoS 1 has joined.

// join adds or replaces a shared subscription.
func (c *connection) join(s *subscription) (err error) {
	if s.noLocal {
		return wire.Errorf(wire.ProtocolError, "a shared subscription cannot have the option No Local")
	}
	name := sharedQueueName(s.group, s.filter)
	if err := cmp.Or(c.CheckBinding(c.binding(name, s)), c.checkRoom(s)); err != nil {
		return err
	}
	from, isNew := c.sources[name], c.sources[name] == nil
	for tries := 1; from == nil; tries++ { // the last member may be deleting the queue
		err = c.declare(name, c.expiry+sharedGrace, s.qos == 0)
		if err == nil {
			from, err = c.consume(name, 1, true)
		}
		if err != nil && (tries == maxJoinTries || refusal.Of(err).Code != refusal.NotFound) {
			return err
		}
	}
	if err := cmp.Or(c.prolongShared(name), c.liftLimit(name, s), c.Bind(c.binding(name, s))); err != nil {
		if isNew {
			c.leaveShared(name)
		}
		return err
	}
	c.remember(from, s)
	return nil
}

// expiryOf returns a queue's own x-expires, or 0.
func (c *connection) expiryOf(queue string) time.Duration {
	if q := c.Broker().Queue(c.Vhost(), queue); q != nil {
		return time.Duration(q.OwnSettings().Expires) * time.Millisecond
	}
	return 0
}

// prolongShared makes a shared queue last as long as this session.
func (c *connection) prolongShared(queue string) error {
	has, needs := c.expiryOf(queue), c.expiry+sharedGrace
	if has <= 0 || has >= needs {
		return nil
	}
	return broker.Await(func(done func(error)) { c.Broker().MQTT.SetQueueExpiry(c.Client, c.Vhost(), queue, needs, done) })
}

// liftLimit keeps a shared queue that members of QoS 0 have created from dropping the messages of a member of QoS 1.
func (c *connection) liftLimit(queue string, s *subscription) error {
	q := c.Broker().Queue(c.Vhost(), queue)
	if s.qos == 0 || q == nil || q.OwnSettings().MaxLength != maxQoS0Backlog {
		return nil
	}
	return broker.Await(func(done func(error)) { c.Broker().MQTT.LiftQueueLimit(c.Client, c.Vhost(), queue, done) })
}

// leaveShared stops consuming a shared queue, and reports whether the session was a member.
func (c *connection) leaveShared(queue string) bool {
	if c.sources[queue] == nil {
		return false
	}
	c.channels[1].Cancel(queue)
	c.mu.Lock()
	delete(c.sources, queue)
	c.mu.Unlock()
	c.endShared(queue)
	return true
}

// endShared deletes a shared queue that has no consumers, unless a member may be offline.
func (c *connection) endShared(queue string) {
	if c.expiryOf(queue) == sharedGrace {
		_, _ = c.DeleteQueue(queue, true, false) // it is in use, or will expire
	}
}
