package amqp10

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/filter"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// consumer is a link that delivers the messages of a queue, a stream or a topic, or direct replies.
type consumer struct {
	*link
	subscription *rabbit.Subscription
	credit       rabbit.Credit // as the client has last set it
	presettled   bool
	maxSize      uint64 // of a message that the client accepts; 0: no limit
	unsettled    linkDeliveries

	// Output state.
	filters   filter.Set
	oversized bool // a message exceeded maxSize, and the link is about to detach
}

// volatileQueue is the capability of a dynamic source that asks for direct replies.
const volatileQueue = "rabbitmq:volatile-queue"

// streamArguments maps the filters that are consumer arguments in AMQP 0-9-1.
var streamArguments = map[string]string{
	"rabbitmq:stream-offset-spec":      "x-stream-offset",
	"rabbitmq:stream-filter":           "x-stream-filter",
	"rabbitmq:stream-match-unfiltered": "x-stream-match-unfiltered",
}

func (c *consumer) attach(m *wire.Attach) (err error) {
	if m.Source == nil {
		return refuse(notFound, "link '%s' has no source, and durable subscriptions are not supported", c.name)
	}
	c.presettled, c.maxSize = m.SenderSettleMode.Or(wire.SendMixed) == wire.SendSettled, m.MaxMessageSize.Value
	source := &wire.Source{
		Address: m.Source.Address, Dynamic: m.Source.Dynamic, Durable: m.Source.Durable, ExpiryPolicy: m.Source.ExpiryPolicy,
		DistributionMode: "move", DefaultOutcome: wire.State{Kind: wire.DescReleased}, Capabilities: m.Source.Capabilities,
		Outcomes: []string{wire.DescAccepted.String(), wire.DescRejected.String(), wire.DescReleased.String(), wire.DescModified.String()},
	}
	spec := &rabbit.SubscriptionSpec{Tag: c.name, Link: &rabbit.LinkSpec{Protocol: c, Presettled: c.presettled}}
	if spec.Queue, err = c.queueOf(m.Source); err != nil {
		return err
	}
	if spec.Arguments, source.Filter, err = c.parseFilters(m.Source.Filter); err != nil {
		return err
	}
	spec.Check = func(stream bool) error {
		switch {
		case stream:
			source.DistributionMode = "copy"
		case m.Source.DistributionMode == "copy":
			return refuse(notImplemented, "browsing queue '%s' is not supported; use a stream", spec.Queue)
		case source.Filter.Len() > 0:
			return refuse(notImplemented, "filters are supported only on streams, and '%s' is read as a queue", spec.Queue)
		}
		return nil
	}
	priority, _ := m.Properties.Get("rabbitmq:priority")
	if n, _ := priority.Int(); n != 0 {
		spec.Arguments = spec.Arguments.AppendInt("x-priority", n)
	}
	if c.maxSize > 0 || !c.filters.Empty() {
		spec.Link.Filter = c.wants
	}
	spec.NoAck = spec.Queue == rabbit.ReplyQueue
	spec.Started = func(s *rabbit.Subscription) {
		c.subscription = s
		if spec.NoAck {
			source.Address = wire.Some(convert.QueueAddress(c.ch.ReplyAddress()))
		} else if source.Dynamic {
			source.Address = wire.Some(convert.QueueAddress(spec.Queue))
		}
		c.answer(m, &wire.Attach{Source: source})
	}
	return c.ch.Subscribe(spec)
}

// queueOf returns the name to subscribe to.
func (c *consumer) queueOf(source *wire.Source) (string, error) {
	replies := source.Dynamic && slices.Contains(source.Capabilities, volatileQueue)
	switch err := refuseJMSTopic(source.Capabilities); {
	case err != nil:
		return "", err
	case replies && !c.presettled:
		return "", refuse(invalidField, "direct replies need the snd-settle-mode settled")
	case replies:
		return rabbit.ReplyQueue, nil
	case source.Dynamic:
		return c.declareDynamic()
	}
	from, err := parseAddress(source.Address.Value)
	if err == nil && (from.queue() == "" || from.queue() == rabbit.ReplyQueue) {
		err = refuse(invalidField, "cannot consume from '%s'; use /queues/QUEUE, or a dynamic source", source.Address.Value)
	}
	return from.queue(), err
}

// parseFilters sets c.filters. It returns the consumer's arguments, and the filters that are in effect.
func (c *consumer) parseFilters(asked wire.Value) (args field.Table, effective wire.Value, err error) {
	var arguments, kept []wire.Value
	c.filters = filter.Set{}
	for key, described := range asked.Entries() {
		kind, value := described.Described()
		name, ok := described.Descriptor().Text()
		if !ok {
			name, _ = key.Text()
		}
		argument, known := streamArguments[string(name)]
		if known {
			arguments = append(arguments, wire.String(argument), value)
		} else if kind == wire.DescSelectorFilter {
			return nil, effective, refuse(notImplemented, "JMS selectors are not supported; use amqp:sql-filter on a stream, or a headers exchange")
		} else if known, err = c.filters.Add(described); err != nil {
			return nil, effective, refuse(invalidField, "%v", err)
		}
		if known {
			kept = append(kept, key, described)
		}
	}
	if len(kept) > 0 {
		effective = wire.Map(kept...)
	}
	args, err = convert.Table(wire.Map(arguments...))
	return args, effective, err
}

// wants reports whether a message passes the filters and fits the client's limit.
func (c *consumer) wants(d *message.Delivery) bool {
	head, body, tail := c.conn.encoder.Encode(d)
	if !c.filters.Empty() && !c.filters.Match(head) {
		return false
	}
	if size := len(head) + len(body) + len(tail); c.maxSize > 0 && uint64(size) > c.maxSize {
		c.oversized = true
		e := refuse(messageTooLarge, "a message of %d bytes exceeds the link's max-message-size of %d", size, c.maxSize)
		c.conn.Post(func() { c.detach("consume", e) })
	}
	return !c.oversized
}

// Ready implements rabbit.LinkProtocol.
func (c *consumer) Ready() bool { return !c.oversized && c.link.Ready() }

// AppendDelivery implements rabbit.ChannelProtocol.
func (c *consumer) AppendDelivery(b []byte, to *rabbit.Subscription, d *message.Delivery, tag uint64) []byte {
	if s := c.session; to.Settles() {
		s.unsettled.add(s.nextDelivery, delivery{c, tag, string(d.Annotations)})
	}
	head, body, tail := c.conn.encoder.Encode(d)
	if len(head) > keptSections {
		c.conn.encoder = convert.Encoder{}
	}
	return c.appendMessage(b, c.presettled, head, body, tail)
}

func (c *consumer) flow(m wire.Flow) {
	c.credit.Drain = m.Drain
	if m.LinkCredit.Set {
		c.credit.Count, c.credit.Credit = m.DeliveryCount.Value, m.LinkCredit.Value
	}
	c.subscription.SetCredit(c.credit, m.Echo)
}

func (c *consumer) resume() { c.subscription.Resume() }

func (c *consumer) released() { c.session.unsettled.drop(c) }
