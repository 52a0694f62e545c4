package broker

import (
	"context"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Views passes done the views of partitions, local or remote; see shard.Node.Views. Errors:
// ErrUnavailable, ErrClosed.
func (b *Broker) Views(parts []*shard.Partition, f shard.Freshness, done func([]shard.View, error)) {
	b.node.Views(parts, f, done)
}

// AwaitViews is Views for a caller that may block.
func (b *Broker) AwaitViews(ctx context.Context, parts []*shard.Partition, f shard.Freshness) ([]shard.View, error) {
	return AwaitValueContext(ctx, func(done func([]shard.View, error)) { b.Views(parts, f, done) })
}

// RenewBounds makes shard.Partition.LastBounds valid for the partitions, and as current as f says. Unless f is
// shard.Fresh, it skips those of which this node has a replica. Errors are those of AwaitViews.
func (b *Broker) RenewBounds(ctx context.Context, parts []*shard.Partition, f shard.Freshness) error {
	var stale []*shard.Partition
	for _, p := range parts {
		if f == shard.Fresh || p.Replica() == nil {
			stale = append(stale, p)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	_, err := b.AwaitViews(ctx, stale, f)
	return err
}

// PartitionsOf returns the partitions of some topics.
func PartitionsOf(topics iter.Seq[*shard.Topic]) (all []*shard.Partition) {
	for t := range topics {
		all = append(all, t.Partitions...)
	}
	return all
}
