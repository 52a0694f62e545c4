package amqp

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// basic.get takes one message. It is not counted against any prefetch.
func basicGet(ch *channel, m *wire.BasicGet) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	if err := ch.allows(access.Consume, access.Topic, name); err != nil {
		return err
	}
	ch.awaitPending()
	queues, err := ch.queues(name)
	if err != nil {
		return err
	}
	if queues[0].IsStream() {
		return unsupportedForStreams("basic.get", queues[0])
	}
	memory, err := ch.awaitOutput(MessageSize(queues[0]))
	if err != nil {
		return err
	}
	defer memory.Release()
	got, err := ch.getFrom(queues, m.NoAck)
	if !got && err == nil {
		if ch.catchUp(queues); readyIn(queues...) > 0 {
			got, err = ch.getFrom(queues, m.NoAck)
		}
	}
	if !got && err == nil {
		ch.counts.count(gotEmpty)
		ch.reply(&wire.BasicGetEmpty{})
	}
	if errors.Is(err, broker.ErrUnknownQueue) {
		return noQueue(name, ch.tenant)
	}
	if shard.IsUnreadable(err) { // only the channel is closed, because the other queues work
		return &exception{code: codeInternalError, text: err.Error()}
	}
	return err
}

// catchUp waits until other connections' pending publishes to the queues are committed. A
// publisher may have told this client about a message by other means, and the client then
// expects to find the message, as it would in RabbitMQ.
func (ch *channel) catchUp(queues []*queues.Queue) {
	for _, q := range queues {
		ch.await(q.CatchUp)
	}
}

// sendGetOk answers basic.get, on a shard's loop.
func (ch *channel) sendGetOk(q *queues.Queue, d *queues.Delivery, remaining int64, noAck bool) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if noAck {
		ch.counts.count(gotAuto)
	} else {
		ch.counts.count(gotManual)
	}
	if d.Redelivered {
		ch.counts.count(redelivered)
	}
	tag := ch.unacked.add(delivery{lease: d.Lease, live: !noAck})
	var convert converter
	msg := convert.delivered(d, q)
	ch.traceDelivery(q, &msg, d.Redelivered)
	m := wire.BasicGetOk{
		DeliveryTag: tag, Redelivered: d.Redelivered, Exchange: msg.exchange, RoutingKey: msg.key,
		MessageCount: uint32(remaining),
	}
	ch.out.append(func(b []byte) []byte {
		b = wire.AppendMethod(b, ch.number, &m)
		b = wire.AppendRawContentHeader(b, ch.number, uint64(len(msg.body)), msg.properties)
		return wire.AppendBody(b, ch.number, msg.body, ch.frameMax)
	})
}
