package broker

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// streamArguments declare a stream without limits.
var streamArguments = route.AppendText(nil, "x-queue-type", "stream")

// IsPlainStream reports whether a topic is declared as CreateStream declares it, and so as every Redis stream is.
func IsPlainStream(t *shard.Topic) bool {
	return t.Definition != nil && bytes.Equal(t.Definition.Arguments, streamArguments)
}

// CreateStream creates a stream with unlimited retention. If a topic or queue of this
// name exists, it is returned unchanged, and created is false. It answers when the stream can be used.
// ErrUnknownTenant, ErrInvalidTopic, ErrPolicy, ErrNotLeader, ErrBusy.
func (b *Broker) CreateStream(client shard.Client, tenant, name string, done func(t *shard.Topic, created bool, err error)) {
	spec := &QueueSpec{Tenant: tenant, Name: name, Durable: true, Arguments: streamArguments}
	b.DeclareQueue(client, spec, func(_ *queues.Queue, created bool, err error) {
		if t := b.Metadata.TopicOf(tenant, name); t != nil {
			done(t, created, nil) // may be a queue, in which case the declaration was refused
			return
		}
		if err == nil {
			err = ErrUnknownTopic // it was deleted at once
		}
		done(nil, created, err)
	})
}

// DeleteStream deletes a topic that is not a queue, and answers when its shards have dropped
// it. It fails with ErrUnknownQueue if the topic was already deleted, and with ErrMirrored or
// ErrPromoting for a mirror's copy, which an operator deletes with Metadata.DeleteQueue.
func (b *Broker) DeleteStream(client shard.Client, t *shard.Topic, done func(error)) {
	if err := t.Mirror.Phase.Refusal(); err != nil {
		done(err)
		return
	}
	b.Metadata.DeleteQueue(client, t, done)
}

// DeleteKey is DeleteStream for a Redis command. The client may be shard.NoClient.
func (b *Broker) DeleteKey(client shard.Client, t *shard.Topic, done func(error)) {
	b.DeleteStream(keyDeleter(client, t, metadata.TrashIfOld), t, done)
}

// expireKey deletes a topic whose Redis TTL has passed. The shard repeats the call until the topic is gone.
func (b *Broker) expireKey(t *shard.Topic) {
	b.DeleteStream(keyDeleter(shard.NoClient, t, metadata.Permanent), t, func(err error) {
		if err == nil && !IsPlainStream(t) { // the topic's users may not know that it had a TTL
			b.node.Log.Warn("a topic was deleted, because a Redis client had given it a TTL",
				"vhost", route.TenantName(t.Tenant), "topic", t.Name, "restorable", b.Metadata.InTrash(t.ID) != nil)
		}
	})
}

// keyDeleter returns the client with which Redis deletes a topic. Only a Redis stream gets the given disposal. Any other
// topic goes to the trash at any age, because its name may just be the key of a cache that uses the wrong server.
func keyDeleter(client shard.Client, t *shard.Topic, ofRedisStream metadata.Disposal) shard.Client {
	if IsPlainStream(t) {
		return metadata.Deleter{Client: client, Disposal: ofRedisStream}
	}
	return metadata.Deleter{Client: client, Disposal: metadata.TrashAlways}
}

// DeletingClient returns the client with which a principal deletes topics, queues and streams. It may delete a
// mirror's copy if the principal is an administrator.
func (b *Broker) DeletingClient(client shard.Client, who access.Principal, how metadata.Disposal) shard.Client {
	return metadata.Deleter{
		Client:         client,
		Disposal:       how,
		ManagesMirrors: b.Authorize(who, access.Admin, access.Resource{Type: access.Cluster}) == nil,
	}
}

// NewBundle returns an empty bundle of changes to one shard.
func (b *Broker) NewBundle(client shard.Client, id record.ShardID) *shard.Bundle {
	return b.node.Shard(id).NewBundle(client)
}

// AnnotateTopic is AlterQueue for the protocol attributes of any topic.
func (b *Broker) AnnotateTopic(client shard.Client, t *shard.Topic, c *metadata.QueueChange, done func(error)) {
	b.Metadata.AlterQueue(client, t, c, done)
}
