package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// basic.qos. As in RabbitMQ, global=false limits each consumer started afterwards, and
// global=true immediately limits the whole channel. Both can apply. A limit in bytes is
// refused (540).
func basicQos(ch *channel, m *wire.BasicQos) error {
	if m.PrefetchSize != 0 {
		return refusal.New(refusal.NotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	ch.reply(&wire.BasicQosOk{}) // before any held deliveries are released
	if m.Global {
		ch.SetSharedPrefetch(int(m.PrefetchCount))
	} else {
		ch.SetPrefetch(int(m.PrefetchCount))
	}
	return nil
}
