package amqp

import "github.com/polylog-mq/polylog/internal/protocol/amqp/wire"

// basic.qos. As in RabbitMQ, global=false limits each consumer started afterwards, and
// global=true immediately limits the whole channel. Both can apply. A limit in bytes is
// refused (540).
func basicQos(ch *channel, m *wire.BasicQos) error {
	if m.PrefetchSize != 0 {
		return refuse(codeNotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	ch.reply(&wire.BasicQosOk{}) // before any held deliveries are released
	if m.Global {
		ch.mu.Lock()
		ch.limit = int(m.PrefetchCount)
		ch.releaseHeldLocked()
		for _, c := range ch.consumers {
			c.retractLocked()
			c.requestCreditLocked()
		}
		ch.mu.Unlock()
		ch.touch()
	} else {
		ch.prefetch = int(m.PrefetchCount)
	}
	return nil
}
