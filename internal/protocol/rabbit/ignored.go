package rabbit

import (
	"maps"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// logIgnoredOfConsumer logs a new consumer's arguments and flags that have no effect.
func (ch *Channel) logIgnoredOfConsumer(m *SubscriptionSpec, queue string, ofStream bool) {
	if len(m.Arguments) == 0 && !m.NoLocal && !m.Exclusive {
		return
	}
	settings, queueType := maps.Collect(ignored.InTable(route.Table(m.Arguments))), declare.Classic
	if m.NoLocal {
		settings["no-local"] = "true"
	}
	if m.Exclusive {
		settings["exclusive"] = "true"
	}
	if ofStream {
		queueType = declare.Stream
	}
	ch.server.opts.Broker.Metadata.LogIgnored(ignored.ConsumerArgument, ch.tenant, "a consumer of "+queue, queueType, maps.All(settings))
}
