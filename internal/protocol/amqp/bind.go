package amqp

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// exchange.bind, exchange.unbind, queue.bind, queue.unbind. All are idempotent.

func exchangeBind(ch *channel, m *wire.ExchangeBind) error {
	return ch.answer(ch.Bind(exchangeBinding(m.Destination, m.Source, m.RoutingKey, m.Arguments)), m.NoWait, &wire.ExchangeBindOk{})
}

func exchangeUnbind(ch *channel, m *wire.ExchangeUnbind) error {
	return ch.answer(ch.Unbind(exchangeBinding(m.Destination, m.Source, m.RoutingKey, m.Arguments)), m.NoWait, &wire.ExchangeUnbindOk{})
}

func exchangeBinding(destination, source, key []byte, args field.Table) *metadata.Binding {
	return &metadata.Binding{
		Source: rabbit.CleanName(source), Destination: rabbit.CleanName(destination), ToExchange: true, Key: string(key),
		Arguments: append(route.Table(nil), args...),
	}
}

func queueBind(ch *channel, m *wire.QueueBind) error {
	x, err := ch.queueBinding(m.Queue, rabbit.CleanName(m.Exchange), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.Bind(x)
	}
	return ch.answer(err, m.NoWait, &wire.QueueBindOk{})
}

func queueUnbind(ch *channel, m *wire.QueueUnbind) error {
	x, err := ch.queueBinding(m.Queue, rabbit.CleanName(m.Exchange), m.RoutingKey, m.Arguments)
	if err == nil {
		err = ch.Unbind(x)
	}
	return ch.answer(err, false, &wire.QueueUnbindOk{})
}

func (ch *channel) queueBinding(queue []byte, exchange string, key []byte, args field.Table) (*metadata.Binding, error) {
	name, err := ch.queueName(queue)
	if err != nil {
		return nil, err
	}
	if len(queue) == 0 && len(key) == 0 {
		key = []byte(name) // AMQP 0-9-1: if queue and key are both empty, the key is the queue's name
	}
	x := &metadata.Binding{
		Source: exchange, Destination: name, Key: string(key),
		Arguments: append(route.Table(nil), args...),
	}
	return x, nil
}
