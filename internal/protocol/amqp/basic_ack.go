package amqp

import (
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// basic.ack, basic.nack, basic.reject, basic.recover. Tag 0 with multiple covers all
// outstanding deliveries; any other tag that is not outstanding is refused (406). A requeued
// message returns to its original position, with the redelivered flag.

func basicAck(ch *channel, args []byte) error {
	m := &ch.session.ack
	if err := m.Parse(args); err != nil {
		return err
	}
	return ch.Settle(m.DeliveryTag, m.Multiple, queues.Accept)
}

func basicNack(ch *channel, m *wire.BasicNack) error {
	return ch.Settle(m.DeliveryTag, m.Multiple, nackOutcome(m.Requeue))
}

func basicReject(ch *channel, m *wire.BasicReject) error {
	return ch.Settle(m.DeliveryTag, false, nackOutcome(m.Requeue))
}

// nackOutcome maps a nack's requeue flag to an outcome: a requeue that counts towards the
// delivery limit, or a rejection.
func nackOutcome(requeue bool) queues.Outcome {
	if requeue {
		return queues.ReleaseCounted
	}
	return queues.Reject
}

func basicRecoverAsync(ch *channel, m *wire.BasicRecoverAsync) error {
	return ch.recover(m.Requeue, func() {})
}

func basicRecover(ch *channel, m *wire.BasicRecover) error {
	return ch.recover(m.Requeue, func() { ch.reply(&wire.BasicRecoverOk{}) })
}

// recover requeues all unacknowledged deliveries. As in RabbitMQ, the reply precedes
// the redeliveries.
func (ch *channel) recover(requeue bool, answer func()) error {
	if !requeue {
		return refusal.New(refusal.NotImplemented, "requeue=false")
	}
	if err := ch.Settle(0, true, queues.Release); err != nil {
		return err
	}
	answer()
	ch.AwaitPending()
	return nil
}
