package broker

import "github.com/polylog-mq/polylog/internal/record"

// Progress returns the leader of a data shard, 0 if none is known, and the highest index of its log
// that this node has applied or heard of. A ReadBarrier makes the index current.
func (b *Broker) Progress(id record.ShardID) (leader record.NodeID, seen record.Index) {
	s := b.node.Shard(id)
	return s.Leader(), s.Seen()
}
