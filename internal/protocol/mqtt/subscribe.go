package mqtt

import (
	"cmp"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// unanswered holds the SUBACKs and UNSUBACKs that wait for the session's state to be stored. That state lists the
// debts, so the more of those there are, the more consecutive requests share a write.
type unanswered struct {
	answers     []byte
	answerCount int
}

// passesUnanswered reports whether a packet may be handled before the waiting answers are sent.
func (c *connection) passesUnanswered(p wire.Packet) bool {
	return (p.Type == wire.TypeSubscribe || p.Type == wire.TypeUnsubscribe) && c.answerCount*debtsPerAnswer < len(c.debts)
}

// answerSubscriptions stores the session's state, sends the waiting answers, and continues with retained messages.
func (c *connection) answerSubscriptions() {
	answers := c.answers
	if c.answerCount == 0 || c.closing() {
		return
	}
	c.unanswered = unanswered{}
	err := c.save()
	if err == nil {
		c.Send(func(b []byte) []byte { return append(b, answers...) })
		err = c.sendRetained()
	}
	if err != nil {
		c.fail(wire.TypeSubscribe, err)
	}
}

// changeSubscriptions handles SUBSCRIBE and UNSUBSCRIBE.
func (c *connection) changeSubscriptions(p wire.Packet) error {
	var m wire.Subscribe
	if err := m.Parse(p, c.version); err != nil {
		return err
	}
	if m.Count > maxSubscriptions {
		return wire.Errorf(wire.QuotaExceeded, "a packet has at most %d filters", maxSubscriptions)
	}
	c.AwaitPending()
	if c.closing() {
		return nil
	}
	c.pause()
	id, _ := m.Properties.Number(wire.SubscriptionID)
	reasons, problem := make([]wire.Reason, 0, m.Count), error(nil)
	for text, o := range m.Filters() {
		reason, err := c.changeSubscription(p.Type, text, o, id)
		if err != nil {
			// Version 3.1 has no code for a failure, and 3.1.1 has one only in SUBACK.
			if !isRefusal(err) || c.version == wire.V31 || c.version == wire.V311 && p.Type == wire.TypeUnsubscribe {
				return err
			}
			c.logRefusal(p.Type, err)
			reason, problem = reasonOf(err), cmp.Or(problem, err)
		}
		reasons = append(reasons, reason)
	}
	c.answers = m.AppendAnswer(c.answers, c.version, reasons, c.problem(problem, len(reasons)))
	c.answerCount++
	return nil
}

// changeSubscription handles one filter, and returns the code for its success.
func (c *connection) changeSubscription(t wire.Type, text []byte, o wire.Options, id uint32) (reason wire.Reason, err error) {
	s := &subscription{options: options{min(o.QoS(), 1), o&wire.NoLocal != 0, o&wire.RetainAsPublished != 0, id}}
	if s.group, s.filter, err = c.server.topics.parseFilter(text); err != nil {
		return 0, err
	}
	if c.bridge { // it passes the flag on, and would forward its own messages back to where they came from
		s.noLocal, s.retainAsPublished = s.noLocal || s.group == "", true
	}
	reason = wire.Reason(s.qos)
	err = c.Request(false, func() error {
		switch {
		case t == wire.TypeUnsubscribe:
			existed, err := c.unsubscribe(s)
			if !existed {
				reason = wire.NoSubscription
			}
			return err
		case s.group != "":
			return c.join(s)
		}
		return c.subscribe(s, o)
	})
	return reason, err
}

// ownSource returns the session's queue for a QoS, or nil.
func (c *connection) ownSource(qos byte) *source {
	return c.sources[mqttstore.QueueName(c.clientID, qos)]
}

func (c *connection) binding(queue string, s *subscription) *metadata.Binding {
	return &metadata.Binding{Source: c.server.opts.Exchange, Destination: queue, Key: c.server.topics.key(s.filter), Arguments: s.arguments}
}

// subscribe adds or replaces a subscription that is not shared. The new binding precedes the removal
// of the old one, so that no message is missed.
func (c *connection) subscribe(s *subscription, o wire.Options) (err error) {
	s.arguments = s.encode()
	name, from := mqttstore.QueueName(c.clientID, s.qos), c.ownSource(s.qos)
	if err := cmp.Or(c.CheckBinding(c.binding(name, s)), c.checkRoom(s)); err != nil {
		return err
	}
	if from == nil {
		if err := c.declare(name, c.expiry, s.qos == 0); err != nil {
			return err
		}
		if from, err = c.consume(name, s.qos, false); err != nil {
			return err
		}
	}
	old := from.byFilter[s.filter]
	if old != nil && old.options == s.options {
		s = old // its binding may have further arguments
	}
	if err := c.Bind(c.binding(name, s)); err != nil {
		return err
	}
	if old != s {
		if _, err := c.unbind(from, s.filter); err != nil {
			return err
		}
	}
	c.remember(from, s)
	moved, err := c.unbind(c.ownSource(1-s.qos), s.filter)
	if err != nil || o&wire.NoRetained != 0 || o&wire.RetainedIfNew != 0 && (moved || old != nil) {
		return err
	}
	return c.findRetained(s)
}

// checkRoom refuses a further subscription of a session that has too many.
func (c *connection) checkRoom(s *subscription) error {
	all, shared := 0, 0
	for _, from := range c.sources {
		if old := from.byFilter[s.filter]; old != nil && old.group == s.group {
			return nil
		}
		all += len(from.byFilter)
		if from.member != nil {
			shared++
		}
	}
	if all >= maxSubscriptions || s.group != "" && shared >= maxShared {
		return wire.Errorf(wire.QuotaExceeded, "a session has at most %d subscriptions, and %d shared ones", maxSubscriptions, maxShared)
	}
	return nil
}

// declare creates a queue, which is exclusive if expiry is 0. An existing one keeps its arguments.
func (c *connection) declare(name string, expiry time.Duration, bounded bool) error {
	if err := c.AllowsQueue(access.Consume, name); err != nil { // else the queue would fill without a consumer
		return err
	}
	m := declare.Queue{Name: name, Durable: expiry > 0, Exclusive: expiry == 0}
	if m.Durable { // a vhost's default type may be a stream, or have a delivery limit
		m.Arguments = m.Arguments.AppendInt("x-expires", min(expiry.Milliseconds(), lease.MaxTime)).AppendString("x-queue-type", declare.Classic)
	}
	if bounded {
		m.Arguments = m.Arguments.AppendInt("x-max-length", maxQoS0Backlog)
	}
	if _, _, err := c.DeclareQueue(&m); !errors.Is(err, broker.ErrNotEquivalent) {
		return err
	}
	return nil
}

// consume starts the deliveries from a queue, on the channel of a QoS. The channels must be paused.
func (c *connection) consume(queue string, qos byte, shared bool) (from *source, err error) {
	if c.channels[qos] == nil {
		if c.channels[qos], err = c.OpenChannel(uint16(qos), c); err != nil {
			return nil, err
		}
		c.channels[qos].Pause()
	}
	err = c.channels[qos].Subscribe(&rabbit.SubscriptionSpec{
		Queue: queue, Tag: queue, NoAck: qos == 0, Exclusive: !shared, Started: func(*rabbit.Subscription) {},
		Check: func(stream bool) error {
			if stream {
				return wire.Errorf(wire.ImplementationError, "'%s' is a stream, and the subscription needs a queue of that name", queue)
			}
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	from = &source{queue: queue, qos: qos, byFilter: map[string]*subscription{}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources[queue] = from
	return from, nil
}

func (c *connection) remember(from *source, s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	from.put(s)
}

// unsubscribe removes the subscription with the group and filter of s.
func (c *connection) unsubscribe(s *subscription) (existed bool, err error) {
	if s.group == "" {
		had0, err0 := c.unbind(c.ownSource(0), s.filter)
		had1, err1 := c.unbind(c.ownSource(1), s.filter)
		return had0 || had1, cmp.Or(err0, err1)
	}
	return c.leaveShared(sharedQueueName(s.group, s.filter)), nil
}

// unbind removes a filter from one of the session's own queues, which may be nil.
func (c *connection) unbind(from *source, filter string) (existed bool, err error) {
	if from == nil || from.byFilter[filter] == nil {
		return false, nil
	}
	s := from.byFilter[filter]
	if err := c.Unbind(c.binding(from.queue, s)); err != nil {
		return true, err
	}
	c.forgive(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	from.remove(filter)
	return true, nil
}
