package broker

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file has the conditional deletions: the shard seals the partition if the condition holds, and then has the
// metadata group delete its topic (ADR 91).

// sealQueue deletes a queue if the conditions hold, and answers as Metadata.DeleteQueue does.
func (b *Broker) sealQueue(client shard.Client, q *queues.Queue, c queues.DeleteIf, done func(queues.Contents, error)) {
	t := q.Topic()
	b.metadataHooks.PlanDeletion(client, t, func(deletion topic.DeleteSealed, err error) {
		if err != nil {
			done(queues.Contents{}, err)
			return
		}
		b.queueHooks.Seal(client, q, c, deletion, func(had queues.Contents, err error) {
			if err != nil {
				done(queues.Contents{}, err)
				return
			}
			b.metadataHooks.AwaitDeletionEverywhere(t, func(err error) { done(had, err) })
		})
	})
}

// DeleteTopicIfEnd is DeleteKey for a topic with one partition, if that partition's high watermark is end. Otherwise
// it changes nothing, and deleted is false. A client that is a metadata.Deleter chooses the disposal itself.
//
// It is safe to repeat with the same view t: deleted is also true if the topic has been deleted since that view was
// taken, and a topic that has been restored from the trash since then stays. After ErrUnavailable or ErrUnknownFate
// the deletion may still follow. Other errors: ErrInvalidPartitions, ErrMirrored, ErrPromoting, ErrNotLeader, ErrBusy.
func (b *Broker) DeleteTopicIfEnd(client shard.Client, t *shard.Topic, end record.Offset, done func(deleted bool, err error)) {
	switch refusal := t.Mirror.Phase.Refusal(); {
	case refusal != nil:
		done(false, refusal)
		return
	case len(t.Partitions) != 1:
		done(false, ErrInvalidPartitions)
		return
	case end < 0: // no partition ends there, and a seal would take it for topic.AnyEnd
		done(false, nil)
		return
	}
	sealed := func(_ any, err error) {
		switch {
		case err == nil, errors.Is(err, ErrUnknownPartition), errors.Is(err, ErrUnknownQueue):
			b.metadataHooks.AwaitDeletionEverywhere(t, func(err error) { done(err == nil, err) })
		case errors.Is(err, topic.ErrStale):
			done(false, nil)
		default:
			done(false, err)
		}
	}
	deleter := client
	if _, chosen := client.(metadata.Deleter); !chosen {
		deleter = keyDeleter(client, t, metadata.TrashIfOld)
	}
	b.metadataHooks.PlanDeletion(deleter, t, func(deletion topic.DeleteSealed, err error) {
		if err != nil {
			sealed(nil, err)
			return
		}
		p := t.Partitions[0]
		cmd := &topic.Seal{Partition: p.ID(), End: end, Deletion: deletion}
		b.node.Proposer(p.Shard()).Propose(client, shard.KindTopic, cmd.AppendTo(nil), sealed)
	})
}

// AwaitIfSealed asks a topic's shard whether the topic is sealed. If so, or if it was deleted, AwaitIfSealed
// answers true once this node has applied the deletion, so that the name is free; that can fail with ErrUnavailable.
// Otherwise it answers false, and the counts of the first partition's queue are as after Queue.Count.
func (b *Broker) AwaitIfSealed(t *shard.Topic, done func(deleted bool, err error)) {
	b.queueHooks.Of(t.Partitions[0]).RecountLive(func(err error) {
		if !errors.Is(err, ErrUnknownQueue) {
			done(false, nil)
			return
		}
		b.metadataHooks.AwaitDeletion(t, func(err error) { done(err == nil, err) })
	})
}
