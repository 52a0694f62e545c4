package amqp

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// exchange.declare. Types: direct, fanout, topic, headers, x-delayed-message,
// x-consistent-hash, x-random, x-local-random, x-modulus-hash, x-federation-upstream.
// Arguments: alternate-exchange, x-delayed-type, hash-header, hash-property, x-max-hops,
// x-downstream-name, x-downstream-vhost; others are kept and mean nothing, as in RabbitMQ.
func exchangeDeclare(ch *channel, m *wire.ExchangeDeclare) (err error) {
	if name := rabbit.CleanName(m.Exchange); m.Passive {
		err = ch.FindExchange(name)
	} else {
		err = ch.DeclareExchange(&metadata.ExchangeSpec{
			Name: name, Type: string(m.Type), Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal,
			Arguments: append(route.Table(nil), m.Arguments...),
		})
	}
	return ch.answer(err, m.NoWait, &wire.ExchangeDeclareOk{})
}

// exchange.delete. Deleting a missing exchange succeeds.
func exchangeDelete(ch *channel, m *wire.ExchangeDelete) error {
	return ch.answer(ch.DeleteExchange(rabbit.CleanName(m.Exchange), m.IfUnused), m.NoWait, &wire.ExchangeDeleteOk{})
}
