package broker

import "github.com/polylog-mq/polylog/internal/record"

// Replicated reports whether other nodes can lead a shard, so that this node's state of it
// may be behind.
func (b *Broker) Replicated(id record.ShardID) bool { return b.node.Replicated(id) }

// ReadBarrier calls done once reads at this node see all that a shard had committed
// before; see shard.Node.ReadBarrier. ErrBusy, ErrClosed.
func (b *Broker) ReadBarrier(id record.ShardID, done func(error)) { b.node.ReadBarrier(id, done) }
