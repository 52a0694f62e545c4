package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// TakeWork is shard.Node.TakeWork. Only package membership may call it.
func (b *Broker) TakeWork() map[record.ShardID]*shard.Work { return b.node.TakeWork() }

// WidestTopics is shard.Topics.Widest for the cluster's data shards.
func (b *Broker) WidestTopics() []map[record.ShardID]int {
	return b.node.Topics.Widest(len(b.Shards()))
}

// PartitionName returns a partition's topic and its number there. The topic is nil if this node knows no such
// partition, or if it is deleted.
func (b *Broker) PartitionName(id record.PartitionID) (t *shard.Topic, number int32) {
	if p := b.node.PartitionByID(id); p != nil && !p.Deleted() && p.Topic() != nil {
		return p.Topic(), p.Number()
	}
	return nil, 0
}
