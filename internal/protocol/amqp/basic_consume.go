package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// basic.consume starts a consumer. consume-ok precedes the first delivery.
func basicConsume(ch *channel, m *wire.BasicConsume) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	tag := rabbit.CleanName(m.ConsumerTag)
	if tag == "" {
		tag = rabbit.RandomName("amq.ctag-")
	}
	return ch.Subscribe(&rabbit.SubscriptionSpec{
		Queue: name, Tag: tag, NoAck: m.NoAck, Exclusive: m.Exclusive, NoLocal: m.NoLocal, Arguments: m.Arguments,
		Started: func(s *rabbit.Subscription) {
			if !m.NoWait {
				ch.reply(&wire.BasicConsumeOk{ConsumerTag: s.Tag()})
			}
		},
	})
}

// AppendDelivery implements rabbit.ChannelProtocol.
func (ch *channel) AppendDelivery(b []byte, to *rabbit.Subscription, d *message.Delivery, tag uint64) []byte {
	m := ch.session.convert.Present(d)
	deliver := wire.BasicDeliver{ConsumerTag: to.Tag(), DeliveryTag: tag, Redelivered: d.Redelivered, Exchange: m.Exchange, RoutingKey: m.Key}
	return ch.appendContent(deliver.Append(b, ch.number), m)
}

// basic.get takes one message.
func basicGet(ch *channel, get *wire.BasicGet) error {
	name, err := ch.queueName(get.Queue)
	if err != nil {
		return err
	}
	got, err := ch.Get(name, get.NoAck, func(b []byte, d *message.Delivery, tag uint64, remaining int64) []byte {
		m := ch.session.convert.Present(d)
		return ch.appendContent(wire.AppendMethod(b, ch.number, &wire.BasicGetOk{
			DeliveryTag: tag, Redelivered: d.Redelivered, Exchange: m.Exchange, RoutingKey: m.Key, MessageCount: uint32(remaining),
		}), m)
	})
	return ch.answer(err, got, &wire.BasicGetEmpty{})
}

// basic.cancel stops a consumer.
func basicCancel(ch *channel, m *wire.BasicCancel) error {
	tag := rabbit.CleanName(m.ConsumerTag)
	ch.Cancel(tag)
	return ch.answer(nil, m.NoWait, &wire.BasicCancelOk{ConsumerTag: []byte(tag)})
}

// basic.cancel-ok is ignored: the server does not wait for a reply to its basic.cancel.
func basicCancelOk(*channel, *wire.BasicCancelOk) error { return nil }

// Cancelled implements rabbit.ChannelProtocol. It sends basic.cancel if the client supports it.
func (ch *channel) Cancelled(s *rabbit.Subscription, _ error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.deleting {
		ch.deferredCancels = append(ch.deferredCancels, s)
	} else if ch.session.capabilities.consumerCancelNotify {
		ch.reply(&wire.BasicCancel{ConsumerTag: s.Tag(), NoWait: true})
	}
}

// deferCancels starts to defer cancel notifications, or sends those that were deferred.
func (ch *channel) deferCancels(on bool) {
	ch.mu.Lock()
	deferred := ch.deferredCancels
	ch.deleting, ch.deferredCancels = on, nil
	ch.mu.Unlock()
	for _, s := range deferred {
		ch.Cancelled(s, nil)
	}
}
