package ops

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
)

// KafkaNameOf returns the name under which Kafka clients see an object, or "" if they do not.
func KafkaNameOf(b *broker.Broker, t *shard.Topic) string {
	if seen := b.Metadata.TopicByID(t.UUID); seen != nil {
		return seen.Name
	}
	return ""
}

// IsStream reports whether t is a Kinesis stream, or was created as a Redis or AMQP stream.
func IsStream(t *shard.Topic) bool {
	d, _ := kinesis.DefinitionOf(t)
	return d != nil || t.Definition != nil && t.Definition.IsStream()
}

// ObjectType returns apitypes.TypeQueue, TypeStream or TypeTopic. A Kinesis stream is a stream.
func ObjectType(t *shard.Topic) string {
	switch {
	case t.Settings.Lease != "":
		return apitypes.TypeQueue
	case IsStream(t):
		return apitypes.TypeStream
	}
	return apitypes.TypeTopic
}

// DeletingClient returns the client of a deletion. Applications use RabbitMQ's API too, so there only an old object goes
// to the trash.
func (o *Operator) DeletingClient(ctx context.Context, permanent bool) shard.Client {
	how := metadata.TrashAlways
	if permanent {
		how = metadata.Permanent
	} else if o.ViaManagement() {
		how = metadata.TrashIfOld
	}
	return o.broker.DeletingClient(shard.ClientOf(ctx), o.Who, how)
}

// InTrash describes an object that was just deleted if it went to the trash, and otherwise returns nil.
func (o *Operator) InTrash(deleted *shard.Topic) *apitypes.InTrash {
	if t := o.broker.Metadata.InTrash(deleted.ID); t != nil {
		return apitypes.NewInTrash(uint64(t.ID), TimeOf(t.Trash.Until))
	}
	return nil
}
