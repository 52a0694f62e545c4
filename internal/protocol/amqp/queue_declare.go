package amqp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// queue.declare creates a queue or checks an existing one. arguments.go defines the supported
// arguments.
func queueDeclare(ch *channel, m *wire.QueueDeclare) error {
	name := cleanName(m.Queue)
	if name == replyQueue || isReplyAddress(name) {
		return ch.declareReplies(name, m.NoWait)
	}
	if m.Passive {
		return ch.declarePassively(name, m.NoWait)
	}
	if name == "" {
		name = serverName("amq.gen-")
	} else if err := CheckQueueName(ch.server.opts.Broker, ch.tenant, name); err != nil {
		return err
	}
	spec, err := QueueSpecOf(ch.server.opts.Broker, ch.tenant, name, m)
	if err != nil {
		return err
	}
	if err := access.Require(spec.Needs(), ch.allowsRight); err != nil {
		return err
	}
	if m.Exclusive {
		spec.Exclusive = ch.exclusive()
	}
	ch.awaitPending()
	var q *queues.Queue
	var created bool
	ch.await(func(done func()) {
		ch.server.opts.Broker.DeclareQueue(ch.session, spec, func(x *queues.Queue, made bool, e error) { q, created, err = x, made, e; done() })
	})
	switch {
	case errors.Is(err, broker.ErrLocked):
		return locked(name, ch.tenant)
	case err != nil:
		return err
	case created:
		ch.auditChange(m.ID(), "queue", name)
	}
	return ch.queueDeclared(q.Name(), m.NoWait)
}

// CheckQueueName refuses to create a queue whose name has the reserved prefix. A queue that the
// server has named may be declared again.
func CheckQueueName(b *broker.Broker, tenant, name string) error {
	if strings.HasPrefix(name, reservedPrefix) && len(b.QueuesOf(tenant, name)) == 0 {
		return refuse(codeAccessRefused, "queue name '%s' contains reserved prefix 'amq.*'", name)
	}
	return nil
}

// QueueSpecOf converts a declaration of the queue name, and adds the vhost's default queue type to
// m.Arguments. It checks no permissions, and leaves QueueSpec.Exclusive to the caller.
func QueueSpecOf(b *broker.Broker, tenant, name string, m *wire.QueueDeclare) (*broker.QueueSpec, error) {
	m.Arguments = wire.Table(b.Metadata.QueueArguments(tenant, &queues.QueueDefinition{
		Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: route.Table(m.Arguments),
	}))
	where := fmt.Sprintf("queue '%s' in vhost '%s'", name, tenant)
	settings, refusal := queueSettings(m, where)
	kind := queueType(m.Arguments)
	switch dlx, _ := m.Arguments.Get("x-dead-letter-exchange"); {
	case len(m.Queue) == 0 && kind != typeClassic:
		return nil, refuse(codePreconditionFailed, "Cannot declare a server-named queue for type rabbit_%s_queue", kind)
	case kind != typeStream && dlx.Tag != 0 && dlx.Tag != wire.TagString:
		return nil, refuse(codePreconditionFailed, "invalid type '%s' for arg 'x-dead-letter-exchange' in %s", typeName(dlx.Tag), where)
	}
	return &broker.QueueSpec{
		Tenant: tenant, Name: name, Durable: m.Durable && !m.Exclusive, AutoDelete: m.AutoDelete,
		Arguments: append(route.Table(nil), m.Arguments...), Settings: *settings, Refusal: refusal,
	}, nil
}

// queueSettings converts a declaration to settings. It returns settings even with a
// validation error, because an existing queue is still compared with the declaration.
func queueSettings(m *wire.QueueDeclare, where string) (*queues.QueueSettings, error) {
	settings, err := settingsOf(m.Arguments, where)
	kind := queueType(m.Arguments)
	switch {
	case err != nil:
		none := queues.DefaultQueueSettings()
		return &none, err
	case kind == typeStream && m.AutoDelete:
		return settings, refuse(codePreconditionFailed, "invalid property 'auto-delete' for %s", where)
	case kind != typeClassic && m.Exclusive:
		return settings, refuse(codePreconditionFailed, "invalid property 'exclusive-owner' for %s", where)
	case kind != typeClassic && !m.Durable:
		return settings, refuse(codePreconditionFailed, "invalid property 'non-durable' for %s", where)
	}
	return settings, nil
}

// declarePassively asks whether a queue exists.
func (ch *channel) declarePassively(name string, noWait bool) error {
	if err := ch.allows(access.Describe, access.Topic, name); err != nil {
		return err
	}
	ch.awaitPending()
	queues, err := ch.queues(name)
	if err != nil {
		return err
	}
	queues[0].Use()
	for _, q := range queues {
		ch.await(func(done func()) { q.CatchUpLive(func(e error) { err = e; done() }) })
		if errors.Is(err, broker.ErrUnknownQueue) { // after another error, queueDeclared decides
			return noQueue(name, ch.tenant)
		}
	}
	return ch.queueDeclared(name, noWait)
}

// queueDeclared answers queue.declare. It fails rather than report the last counts of an unavailable shard.
func (ch *channel) queueDeclared(name string, noWait bool) error {
	ch.lastQueue = name
	ch.counts.count(declared)
	if noWait {
		return nil
	}
	// A topic's consumer is attached to every partition, and must be counted only once.
	queues := ch.server.opts.Broker.QueuesOf(ch.tenant, name)
	consumers := int64(0)
	for _, q := range queues {
		if err := q.Partition().CheckAvailable(); err != nil {
			return err
		}
		consumers = max(consumers, q.Stats().Consumers)
	}
	ch.reply(&wire.QueueDeclareOk{Queue: []byte(name), MessageCount: uint32(readyIn(queues...)), ConsumerCount: uint32(consumers)})
	return nil
}
