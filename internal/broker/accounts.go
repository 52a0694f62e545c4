package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// Accounts calls done with the counters of partitions, in their order: what each has received, still holds,
// and has removed for which reason. It works on any node; see shard.Node.Accounts.
func (b *Broker) Accounts(parts []*shard.Partition, d shard.Detail, f shard.Freshness, done func([]shard.Accounts, error)) {
	b.node.Accounts(parts, d, f, done)
}

// TopicOfPartition returns the topic or queue of a partition's id, nil if there is none.
func (b *Broker) TopicOfPartition(id record.PartitionID) *shard.Topic {
	if p := b.node.PartitionByID(id); p != nil {
		return p.Topic()
	}
	return nil
}
