package stomp

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// A consumer's tag is one of RabbitMQ's prefixes and the subscription's id, or its destination if it has no id.
const (
	idTag          = "T_"
	destinationTag = "Q_"
)

// subscription does not change once it has started, so any goroutine may read it.
type subscription struct {
	ch         *channel
	id         []byte // nil if the client has given none
	tag, queue string
	// serial is never used again in the connection, so that a late ACK cannot match another message.
	serial           uint64
	auto, cumulative bool   // the modes auto and client
	topic            []byte // the key of a /topic/ destination, else nil
	prefetch         int
	arguments        field.Table
}

func tagOf(h *head) string {
	if id := h.get("id"); id != nil {
		return idTag + string(id)
	}
	return destinationTag + string(h.get("destination"))
}

// subscribe handles SUBSCRIBE, whose receipt precedes the first message.
func (c *connection) subscribe(h *head) error {
	from, err := parseDestination(h.get("destination"))
	if err != nil {
		return err
	}
	s, err := parseSubscription(h, from)
	if err != nil {
		return err
	}
	if err := c.checkNew(s); err != nil {
		return err
	}
	switch {
	case from.exchange != nil:
		return c.subscribeToExchange(s, h, from)
	case from.kind == toQueue && (!c.declared[s.queue] || len(c.Broker().QueuesOf(c.Vhost(), s.queue)) == 0):
		if err := c.declareShared(h, s.queue); err != nil {
			return err
		}
	}
	return c.consume(s, h.get("receipt"))
}

func parseSubscription(h *head, from destination) (s *subscription, err error) {
	mode := cmp.Or(string(h.get("ack")), "auto")
	s = &subscription{id: bytes.Clone(h.get("id")), tag: tagOf(h), queue: string(from.key), auto: mode == "auto", cumulative: mode == "client"}
	prefetch, err := strconv.ParseUint(cmp.Or(string(h.get("prefetch-count")), "0"), 10, 31)
	switch {
	case err != nil:
		return nil, badHeader("prefetch-count", "a number of messages")
	case !s.auto && !s.cumulative && mode != "client-individual":
		return nil, badHeader("ack", "auto, client or client-individual")
	case len(s.id) > field.MaxName:
		return nil, tooLong("id")
	case len(h.get("x-queue-name")) > field.MaxName:
		return nil, tooLong("x-queue-name")
	case kindOf(s.id) == toTemp:
		return nil, invalid("Invalid header", "an id that starts with /temp-queue/ is reserved for replies")
	case len(h.get("selector")) > 0:
		return nil, invalid("Invalid header", "selectors are not supported; filter with the routing key, or with x-stream-filter")
	case s.id == nil && from.exchange != nil && h.durable(false):
		return nil, invalid("Missing Header", "a durable subscription needs the header 'id'")
	case from.kind == toTopic:
		s.topic = bytes.Clone(from.key)
	}
	s.prefetch, s.arguments = int(prefetch), consumerArguments(h)
	return s, nil
}

// consumerArguments gives headers their types. An invalid value stays a string, which the channel refuses.
func consumerArguments(h *head) (args field.Table) {
	for _, x := range h.headers {
		switch name, text := string(x.name), string(x.value); name {
		case "x-priority", message.FieldOffset:
			seconds, isTime := strings.CutPrefix(text, "timestamp=")
			switch n, err := strconv.ParseInt(strings.TrimPrefix(seconds, "offset="), 10, 64); {
			case err != nil:
				args = args.AppendString(name, text)
			case isTime:
				args = args.AppendTimestamp(name, max(n, 0))
			default:
				args = args.AppendInt(name, n)
			}
		case "x-stream-filter":
			var values field.Array
			for value := range bytes.SplitSeq(x.value, []byte{','}) {
				values = values.Append(field.Value{Tag: field.TagString, Raw: value})
			}
			args = args.AppendArray(name, values)
		case "x-stream-match-unfiltered":
			args = args.AppendBool(name, h.flag(name, false))
		}
	}
	return args
}

func (c *connection) checkNew(s *subscription) error {
	switch {
	case c.subscriptions[s.tag] != nil:
		return fatal("Duplicated subscription identifier", "the connection already has the subscription '%s'", s.tag[len(idTag):])
	case len(c.subscriptions) >= maxSubscriptions:
		return fatal("Too many subscriptions", "a connection may have at most %d subscriptions and temporary queues", maxSubscriptions)
	}
	return nil
}

// subscribeToExchange declares, binds and consumes the subscription's own queue.
func (c *connection) subscribeToExchange(s *subscription, h *head, from destination) error {
	s.queue = subscriptionQueue(h, from.key)
	binding := &metadata.Binding{Source: string(from.exchange), Destination: s.queue, Key: string(from.key)}
	q := declaration(h, from.kind, s.queue)
	// No other client knows a random name, and only an exclusive queue is sure to be deleted when its node crashes.
	if q.AutoDelete && !q.Durable && h.get("x-queue-name") == nil {
		q.Exclusive = h.flag("exclusive", true)
	}
	_, created, err := c.declare(q)
	if err != nil {
		return err
	}
	err = c.Request(true, func() error { return c.Bind(binding) })
	if err == nil {
		err = c.consume(s, h.get("receipt"))
	}
	if err != nil && created { // auto-delete applies only after a first consumer
		c.DropUnused(s.queue)
	}
	return err
}

// subscribeToReplies creates the queue that a /temp-queue/ name stands for in this connection.
func (c *connection) subscribeToReplies(id []byte) (s *subscription, err error) {
	s = &subscription{id: bytes.Clone(id), tag: idTag + string(id), auto: true}
	if err := c.checkNew(s); err != nil {
		return nil, err
	}
	if s.queue, _, err = c.declare(&declare.Queue{Exclusive: true, AutoDelete: true}); err != nil {
		return nil, err
	}
	return s, c.consume(s, nil)
}

// consume starts a subscription. An error ends the connection.
func (c *connection) consume(s *subscription, receipt []byte) (err error) {
	if s.ch, err = c.openChannel(s); err != nil {
		return err
	}
	c.lastSerial++
	s.serial = c.lastSerial
	c.subscriptions[s.tag], c.bySerial[s.serial] = s, s
	s.ch.SetPrefetch(s.prefetch)
	return c.Request(false, func() error {
		return s.ch.Subscribe(&rabbit.SubscriptionSpec{
			Queue: s.queue, Tag: s.tag, NoAck: s.auto, Arguments: s.arguments, Started: func(*rabbit.Subscription) { c.sendReceipt(receipt) },
		})
	})
}

// unsubscribe also deletes the queue of a durable subscription to a topic, if the headers name it.
func (c *connection) unsubscribe(h *head) error {
	tag := tagOf(h)
	s := c.subscriptions[tag]
	switch {
	case tag == destinationTag:
		return invalid("Missing destination or id", "UNSUBSCRIBE needs the header 'id' or 'destination'")
	case s == nil:
		return invalid("No subscription found", "the connection has no subscription '%.300s'", tag[len(idTag):])
	}
	// Unlike closing, Cancel still sends the messages in transit, which the mode auto would lose. In the other modes
	// it would let the next single active consumer start before the unacknowledged messages are requeued.
	if s.auto {
		s.ch.Cancel(tag)
	}
	c.remove(s)
	if s.topic == nil || !h.durable(false) || subscriptionQueue(h, s.topic) != s.queue {
		return nil
	}
	return c.Request(true, func() error {
		_, err := c.DeleteQueue(s.queue, false, false)
		return err
	})
}

// remove ends a subscription, and requeues its unacknowledged messages.
func (c *connection) remove(s *subscription) {
	delete(c.subscriptions, s.tag)
	delete(c.bySerial, s.serial)
	s.ch.close()
}

// Cancelled implements rabbit.ChannelProtocol. It ends the connection, because clients subscribe
// again only when they reconnect.
func (ch *channel) Cancelled(_ *rabbit.Subscription, reason error) {
	c, s := ch.conn, ch.subscription
	c.Post(func() {
		if ch.Released() {
			return
		}
		e := fatal("Server cancelled subscription", "queue '%s' delivers no more messages: %v", s.queue, reason)
		e.subscription = s.id
		c.close("MESSAGE", nil, e)
	})
}

// AppendDelivery implements rabbit.ChannelProtocol.
func (ch *channel) AppendDelivery(b []byte, _ *rabbit.Subscription, d *message.Delivery, tag uint64) []byte {
	c, s := ch.conn, ch.subscription
	m := c.presenter.Present(d)
	b = append(b, "MESSAGE\n"...)
	if s.id != nil {
		b = appendHeader(b, "subscription", s.id)
	}
	c.text = appendDestination(c.text[:0], m.Exchange, m.Key)
	b = appendHeader(b, "destination", c.text)
	b = c.appendMessageID(append(b, "message-id:"...), s, tag)
	if !s.auto && c.version == "1.2" {
		b = c.appendMessageID(append(b, "\nack:"...), s, tag)
	}
	b = append(strconv.AppendBool(append(b, "\nredelivered:"...), d.Redelivered), '\n')
	return appendBody(c.appendProperties(b, m.Properties), m.Body)
}
