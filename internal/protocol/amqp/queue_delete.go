package amqp

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// queue.delete. Deleting a missing queue succeeds with a count of 0.
func queueDelete(ch *channel, m *wire.QueueDelete) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	if err := ch.allows(access.Delete, access.Topic, name); err != nil {
		return err
	}
	ch.awaitPending()
	ch.deferCancels()
	defer ch.sendDeferredCancels()
	var n int64
	if queues := ch.server.opts.Broker.QueuesOf(ch.tenant, name); len(queues) > 0 {
		q := queues[0]
		if q.CheckLock(ch.owner) != nil {
			return locked(name, ch.tenant)
		}
		ch.await(func(done func()) {
			ch.server.opts.Broker.DeleteQueue(ch.session, q, m.IfUnused, m.IfEmpty, func(had int64, e error) { n, err = had, e; done() })
		})
	}
	switch {
	case errors.Is(err, broker.ErrInUse):
		return refuse(codePreconditionFailed, "queue '%s' in vhost '%s' in use", name, ch.tenant)
	case errors.Is(err, broker.ErrNotEmpty):
		return refuse(codePreconditionFailed, "queue '%s' in vhost '%s' not empty", name, ch.tenant)
	case errors.Is(err, broker.ErrUnknownQueue):
	case err != nil:
		return err
	}
	ch.auditChange(m.ID(), "queue", name)
	if !m.NoWait {
		ch.reply(&wire.QueueDeleteOk{MessageCount: uint32(max(n, 0))})
	}
	return nil
}

// queue.purge drops the messages that are ready.
func queuePurge(ch *channel, m *wire.QueuePurge) error {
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
		return unsupportedForStreams("queue.purge", queues[0])
	}
	ch.catchUp(queues)
	var n int64
	for i := 0; i < len(queues) && err == nil; i++ {
		if err := ch.admitChange(queues[i].Partition().Shard()); err != nil {
			return err
		}
		ch.await(func(done func()) {
			queues[i].Purge(ch.session, func(had int64, e error) { n, err = n+had, e; done() })
		})
	}
	switch {
	case errors.Is(err, broker.ErrUnknownQueue):
		return noQueue(name, ch.tenant)
	case err != nil:
		return err
	}
	ch.auditChange(m.ID(), "queue", name)
	if !m.NoWait {
		ch.reply(&wire.QueuePurgeOk{MessageCount: uint32(n)})
	}
	return nil
}
