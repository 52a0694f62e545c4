package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// queue.declare creates a queue or checks an existing one.
func queueDeclare(ch *channel, m *wire.QueueDeclare) (err error) {
	name := rabbit.CleanName(m.Queue)
	switch {
	case name == rabbit.ReplyQueue || rabbit.IsReplyAddress(name):
		if name != rabbit.ReplyQueue && !ch.HasReplier([]byte(name)) {
			err = refusal.NoQueue(name, ch.Vhost())
		}
		return ch.answer(err, m.NoWait, &wire.QueueDeclareOk{Queue: []byte(name), ConsumerCount: 1})
	case m.Passive:
		err = ch.FindQueue(name)
	default:
		name, _, err = ch.DeclareQueue(&declare.Queue{
			Name:       name,
			Durable:    m.Durable,
			Exclusive:  m.Exclusive,
			AutoDelete: m.AutoDelete,
			Arguments:  m.Arguments,
		})
	}
	if err != nil {
		return err
	}
	ch.lastQueue = name
	ch.CountDeclaration()
	if m.NoWait {
		return nil
	}
	ready, consumers, err := ch.CountQueue(name)
	return ch.answer(err, false, &wire.QueueDeclareOk{Queue: []byte(name), MessageCount: uint32(ready), ConsumerCount: uint32(consumers)})
}

// queue.delete. Deleting a missing queue succeeds with a count of 0.
func queueDelete(ch *channel, m *wire.QueueDelete) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	ch.deferCancels(true)
	defer ch.deferCancels(false)
	n, err := ch.DeleteQueue(name, m.IfUnused, m.IfEmpty)
	return ch.answer(err, m.NoWait, &wire.QueueDeleteOk{MessageCount: uint32(n)})
}

// queue.purge drops the messages that are ready.
func queuePurge(ch *channel, m *wire.QueuePurge) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	n, err := ch.PurgeQueue(name)
	return ch.answer(err, m.NoWait, &wire.QueuePurgeOk{MessageCount: uint32(n)})
}
