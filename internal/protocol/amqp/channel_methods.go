package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// channel.close: unacknowledged deliveries are requeued before the reply, so that the
// next method on any channel finds them.
func channelClose(ch *channel, _ *wire.ChannelClose) error {
	ch.AwaitPending()
	ch.Release()
	ch.session.removeChannel(ch)
	ch.reply(&wire.ChannelCloseOk{})
	return nil
}

// channel.close-ok on an open channel is ignored.
func channelCloseOk(*channel, *wire.ChannelCloseOk) error { return nil }

// channel.flow: as in RabbitMQ, pausing deliveries is refused; clients use basic.qos instead.
func channelFlow(ch *channel, m *wire.ChannelFlow) error {
	if !m.Active {
		return refusal.New(refusal.NotImplemented, "active=false")
	}
	ch.reply(&wire.ChannelFlowOk{Active: true})
	return nil
}

func channelFlowOk(*channel, *wire.ChannelFlowOk) error { return nil }

// access.request is from AMQP 0-8; tickets are ignored.
func accessRequest(ch *channel, _ *wire.AccessRequest) error {
	ch.reply(&wire.AccessRequestOk{Ticket: 1})
	return nil
}
