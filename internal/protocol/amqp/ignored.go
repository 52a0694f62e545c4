package amqp

import (
	"maps"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// logIgnoredOfConsumer logs a new consumer's arguments and flags that have no effect.
func (ch *channel) logIgnoredOfConsumer(m *wire.BasicConsume, queue string, ofStream bool) {
	if len(m.Arguments) == 0 && !m.NoLocal && !m.Exclusive {
		return
	}
	settings, queueType := maps.Collect(ignored.InTable(route.Table(m.Arguments))), typeClassic
	if m.NoLocal {
		settings["no-local"] = "true"
	}
	if m.Exclusive {
		settings["exclusive"] = "true"
	}
	if ofStream {
		queueType = typeStream
	}
	ch.server.opts.Broker.Metadata.LogIgnored(ignored.ConsumerArgument, ch.tenant, "a consumer of "+queue, queueType, maps.All(settings))
}
