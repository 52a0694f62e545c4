package broker

import (
	"errors"
	"fmt"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// QueueSpec describes a queue to declare.
type QueueSpec struct {
	Tenant, Name string
	// Durable is ignored for an exclusive queue, which is never durable.
	Durable, AutoDelete bool
	// Exclusive is the only session that may use the queue; the queue is deleted when that
	// session ends. nil means that any session may use it. AMQP has one such session per
	// connection, in addition to one per channel.
	Exclusive *queues.Session
	// Arguments are those of the declaration, kept byte for byte and compared when it is
	// declared again. They must not be modified afterwards.
	Arguments route.Table
	// Settings are the queue settings derived from the arguments.
	Settings queues.QueueSettings
	// ProtocolAttributes are protocol-specific data about the queue, at most 64 KiB. They
	// are kept if this declaration creates it, and not compared if it exists.
	ProtocolAttributes []byte
	// Refusal, if not nil, is why such a queue cannot be created. It is
	// returned unless a queue of this name exists, in which case the
	// declaration is compared with that queue.
	Refusal error
}

// Needs returns the rights that declaring the queue needs.
func (s *QueueSpec) Needs() []access.Right { return metadata.QueueNeeds(s.Tenant, s.Name, &s.Settings) }

// DeclareQueue creates a queue, or a stream if the arguments say so. An existing one must be
// equivalent (otherwise a *NotEquivalentError, which wraps ErrNotEquivalent). A topic is
// equivalent to a durable queue without arguments, and to any stream if it has one partition;
// done then receives one of its partitions (QueuesOf returns all). done is called when the
// queue can be used. A sealed queue is replaced, after its deletion. Errors: ErrUnknownTenant, ErrLocked, ErrNotQueue, ErrInvalidTopic,
// ErrInvalidArgument, ErrPolicy.
func (b *Broker) DeclareQueue(client shard.Client, s *QueueSpec, done func(q *queues.Queue, created bool, err error)) {
	spec := &metadata.QueueSpec{
		Tenant: s.Tenant, Name: s.Name, Durable: s.Durable, AutoDelete: s.AutoDelete,
		Exclusive: s.Exclusive != nil, Session: s.Exclusive.Number(),
		Arguments: s.Arguments, Settings: s.Settings, ProtocolAttributes: s.ProtocolAttributes, Refusal: s.Refusal,
	}
	b.Metadata.DeclareQueue(client, spec, func(t *shard.Topic, created bool, refusal error) {
		var q *queues.Queue
		if refusal == nil {
			q = b.queueHooks.Of(t.Partitions[0])
			q.Use()
			if t.Definition == nil {
				b.Metadata.LogIgnored(ignored.TopicAsStream, t.Tenant, "topic "+t.Name, "", ignored.InTable(s.Arguments))
			}
		} else if errors.Is(refusal, ErrNotEquivalent) || errors.Is(refusal, ErrLocked) {
			t = b.node.Topics.ByName(s.Tenant, s.Name)
		}
		if created || t == nil {
			done(q, created, refusal)
			return
		}
		b.AwaitIfSealed(t, func(deleted bool, err error) {
			switch {
			case err != nil:
				done(nil, false, err)
			case deleted:
				b.DeclareQueue(client, s, done)
			default:
				done(q, false, refusal)
			}
		})
	})
}

// AlterQueue atomically changes a queue's protocol attributes and, if the change has any, its
// declared settings. It answers when the queue's shard has applied the change. Errors:
// ErrUnknownQueue, ErrChanged, ErrInvalidArgument, ErrNotQueue for settings of a topic that was
// not declared as a queue, ErrNotLeader, ErrBusy.
func (b *Broker) AlterQueue(client shard.Client, q *queues.Queue, c *metadata.QueueChange, done func(error)) {
	if s := c.Settings; s != nil && s.Grouped && s.Delay != q.OwnSettings().Delay {
		// As in SQS, the new delay of a queue with message groups also applies to the messages that are still delayed.
		change, settings := *c, *s
		settings.RetroactiveDelay = true
		change.Settings, c = &settings, &change
	}
	b.Metadata.AlterQueue(client, q.Topic(), c, done)
}

// UnknownCount is the number of messages in a queue whose shard has not answered.
const UnknownCount = -1

// DeleteQueue deletes a queue, its messages and its bindings. Once its shard has dropped it,
// done receives the number of messages that were ready, or UnknownCount. Errors: ErrUnknownQueue if it was
// already deleted, ErrInUse if ifUnused is set and it has consumers, ErrNotEmpty if ifEmpty is
// set and it has messages, ErrNotQueue for a topic that was not declared as a queue (use
// DeleteTopics), ErrMirrored, ErrPromoting.
func (b *Broker) DeleteQueue(client shard.Client, q *queues.Queue, ifUnused, ifEmpty bool, done func(messages int64, err error)) {
	if err := q.Topic().Mirror.Phase.Refusal(); err != nil {
		done(0, err)
		return
	}
	b.deleteQueue(client, q, ifUnused, ifEmpty, false, done)
}

// DeleteQueueOrCopy is DeleteQueue for an operator, who may also delete a mirror's copy; see DeletingClient.
// done receives the number of all messages that the queue held, and ifEmpty also protects waiting dead letters.
func (b *Broker) DeleteQueueOrCopy(client shard.Client, q *queues.Queue, ifUnused, ifEmpty bool, done func(messages int64, err error)) {
	b.deleteQueue(client, q, ifUnused, ifEmpty, true, done)
}

func (b *Broker) deleteQueue(client shard.Client, q *queues.Queue, ifUnused, ifEmpty, operator bool, done func(messages int64, err error)) {
	t := q.Topic()
	if t.Definition == nil {
		done(0, ErrNotQueue)
		return
	}
	answer := func(had queues.Contents, err error) {
		switch {
		case errors.Is(err, ErrInUse), errors.Is(err, ErrNotEmpty):
			done(0, fmt.Errorf("queue '%s' in vhost '%s' %w", t.Name, t.Tenant, err)) // RabbitMQ's words
		case operator:
			done(had.Held, err)
		default:
			done(had.Ready, err)
		}
	}
	if ifUnused || ifEmpty {
		b.sealQueue(client, q, queues.DeleteIf{Unused: ifUnused, Empty: ifEmpty, NoDeadLetters: ifEmpty && operator}, answer)
	} else {
		b.countAndDelete(client, q, answer)
	}
}

// countAndDelete counts a queue's messages, and then deletes it. It also deletes a queue that cannot be counted.
func (b *Broker) countAndDelete(client shard.Client, q *queues.Queue, done func(queues.Contents, error)) {
	t, since := q.Topic(), b.node.Clock.Mono()
	q.Recount(func(err error) {
		if b.node.Abandoned(client, since) {
			done(queues.Contents{}, shard.UnavailableError(false))
			return
		}
		had := q.Stats().Contents()
		if err != nil {
			had = queues.Contents{Ready: UnknownCount, Held: UnknownCount}
		}
		b.Metadata.DeleteQueue(client, t, func(err error) { done(had, err) })
	})
}

// EmptyQueue deletes all messages of a queue, also those in flight or scheduled. For a topic
// that was not declared as a queue it is Queue.Purge: no queue operation removes records
// from a log that other protocols read.
func (b *Broker) EmptyQueue(client shard.Client, q *queues.Queue, done func(error)) {
	if d := q.Definition(); d == nil || d.IsStream() {
		q.Purge(client, func(_ int64, err error) { done(err) })
		return
	}
	q.Partition().DeleteRecords(client, -1, func(_ record.Offset, err error) { done(err) })
}

// EndExclusive deletes the queues that are exclusive to a session. A protocol
// that declared exclusive queues calls it when the session has ended.
func (b *Broker) EndExclusive(s *queues.Session, done func()) {
	b.Metadata.EndExclusive(s.Number(), done)
}

// Queue returns a tenant's queue or single-partition topic by name, or nil if there is none. It
// takes no lock.
func (b *Broker) Queue(tenant, name string) *queues.Queue {
	t := b.node.Topics.ByName(tenant, name)
	if t == nil || len(t.Partitions) > 1 {
		return nil
	}
	return b.queueHooks.Of(t.Partitions[0])
}

// QueuesOf returns the queues to consume for a name in a tenant: the queue of that name, or one
// per partition of a topic, or none. It takes no lock.
func (b *Broker) QueuesOf(tenant, name string) []*queues.Queue {
	t := b.node.Topics.ByName(tenant, name)
	if t == nil {
		return nil
	}
	list := make([]*queues.Queue, len(t.Partitions))
	for i, p := range t.Partitions {
		list[i] = b.queueHooks.Of(p)
	}
	return list
}

// ListQueues iterates over a snapshot of a tenant's queues and streams, without plain topics,
// sorted by name.
func (b *Broker) ListQueues(tenant string) iter.Seq[*queues.Queue] {
	return func(yield func(*queues.Queue) bool) {
		for t := range b.node.Topics.Of(tenant) {
			if t.Definition != nil && !yield(b.queueHooks.Of(t.Partitions[0])) {
				return
			}
		}
	}
}

// Unbind removes a binding; a missing one is not an error. The caller's session may be nil.
// Errors as for Metadata.Bind.
func (b *Broker) Unbind(client shard.Client, x *metadata.Binding, by *queues.Session, done func(err error)) {
	b.Metadata.Unbind(client, x, by.Number(), done)
}

// PoliciesOf passes done, for each of the given queues, the policy and the operator's
// policy that apply to it, nil for none.
func (b *Broker) PoliciesOf(queues []*queues.Queue, done func(user, operator []*metadata.Policy)) {
	topics := make([]*shard.Topic, len(queues))
	for i, q := range queues {
		topics[i] = q.Topic()
	}
	b.Metadata.PoliciesOf(topics, done)
}

// TargetOf returns the target of a record sent to a queue or topic. For a topic
// it is the partition chosen by the routing key or, without one, by the
// record's key.
func (b *Broker) TargetOf(to *shard.Topic, rec *record.Record) *queues.Queue {
	key, ok := rec.Headers.Get(deadletter.HeaderRoutingKey)
	if !ok {
		key = rec.Key
	}
	return b.queueHooks.OfTopic(to, key)
}
