package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// A message is routed before its queues' shards see it. If all those queues turn out to be sealed or deleted, the
// message is unroutable after all, and is read back from its batch.

// appendReturn appends basic.return with its message.
func (ch *channel) appendReturn(b []byte, m *message) []byte {
	b = wire.AppendMethod(b, ch.number, &wire.BasicReturn{
		ReplyCode: uint16(codeNoRoute), ReplyText: []byte("NO_ROUTE"), Exchange: m.exchange, RoutingKey: m.key,
	})
	b = wire.AppendRawContentHeader(b, ch.number, uint64(len(m.body)), m.properties)
	return wire.AppendBody(b, ch.number, m.body, ch.frameMax)
}

// eachMessage calls fn for the batch's messages, in order.
func (b *batch) eachMessage(fn func(*message)) {
	var c converter
	_ = record.Records(b.Batch, func(r record.Record) error { // the batch was built here, so it is valid
		fn(new(c.fromRecord(&r, "")))
		return nil
	})
}

// unrouted counts the messages of a batch that no queue has taken, and returns them if they are mandatory. It
// reports whether it has confirmed them. Any goroutine may call it.
func (b *batch) unrouted() (confirmed bool) {
	ch, outcome, counter := b.ch, unroutable.Dropped, dropped
	if b.mandatory {
		outcome, counter = unroutable.Returned, returnedUnroutable
	}
	b.eachMessage(func(m *message) {
		ch.counts.count(counter)
		ch.server.opts.Broker.Metadata.CountUnroutable(ch.tenant, string(m.exchange), m.key, outcome)
	})
	if !b.mandatory {
		return false
	}
	ch.out.append(func(out []byte) []byte {
		out = ch.confirms.appendTo(out, ch.number) // earlier confirms that are ready
		numbers, open := ch.confirms.settleReturned(b.spans)
		if !open {
			return out
		}
		b.eachMessage(func(m *message) {
			if out = ch.appendReturn(out, m); len(numbers) > 0 {
				out, numbers = (&wire.BasicAck{DeliveryTag: numbers[0]}).Append(out, ch.number), numbers[1:]
			}
		})
		return ch.confirms.appendTo(out, ch.number) // later ones that have waited for these
	})
	return true
}
