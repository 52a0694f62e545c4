package sns

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// notifyPart is one form of a notification for queues that can share a Publish.
type notifyPart struct {
	form   *Envelope
	queues []*queues.Queue
	// fence is set for a Kinesis shard.
	fence shard.Conditions
}

func isPartitioned(q *queues.Queue) bool { return len(q.Topic().Partitions) > 1 }

// placeForms chooses by key the partition of each target that has several. Such a target gets its own
// Publish, because a shard reports a closed Kinesis shard only for a command's first target.
//
// A FIFO topic is refused there, since each partition knows only its own deduplication keys. Its
// messages thus go only to partition 0, which never rests, even if this node's view is outdated.
func (x *Service) placeForms(topic *route.Exchange, forms []Envelope, key []byte) (parts []notifyPart, err error) {
	for i := range forms {
		form := &forms[i]
		if !slices.ContainsFunc(form.Queues, isPartitioned) {
			parts = append(parts, notifyPart{form: form, queues: form.Queues})
			continue
		}
		var whole []*queues.Queue
		for _, q := range form.Queues {
			switch t := q.Topic(); {
			case len(t.Partitions) == 1:
				whole = append(whole, q)
			case topic.FIFO:
				return nil, invalidNotification("TopicArn: the FIFO topic '%s' cannot deduplicate across the partitions of '%s'; remove the binding that leads there", topic.Name, t.Name)
			case !t.Writable():
				return nil, deliveryError(q, shard.ErrResharded)
			default:
				p, fence := partitionForKey(t, key)
				parts = append(parts, notifyPart{form, []*queues.Queue{x.queueHooks.Of(p)}, fence})
			}
		}
		if whole != nil {
			parts = append(parts, notifyPart{form: form, queues: whole})
		}
	}
	return parts, nil
}

// partitionForKey places a key as PutRecord does in a Kinesis stream, and as Kafka's default partitioner
// does in any other topic. Only Kinesis sets protocol attributes on a topic of several partitions.
func partitionForKey(t *shard.Topic, key []byte) (*shard.Partition, shard.Conditions) {
	if t.Resharded == nil && len(t.ProtocolAttributes) == 0 {
		return t.Partitions[murmur.Sum(key)%uint32(len(t.Partitions))], shard.Conditions{}
	}
	s := t.KinesisShardOf(key)
	return t.Partitions[s.Partition], shard.Conditions{Fenced: true, Generation: s.Generation()}
}
