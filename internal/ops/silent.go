package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// RefreshTimeout bounds how long a read waits for the leaders of the shards.
const RefreshTimeout = 2 * time.Second

// WithTimeout is Broker.WithTimeout for a front end. The node must have a Broker.
func WithTimeout(ctx context.Context, n Node, d time.Duration) (context.Context, context.CancelFunc) {
	return n.Broker().WithTimeout(ctx, d)
}

// Silent lists, in ascending order, the shards of which this node has no replica and whose leaders
// have not answered. Their contents are unknown. A list finds them first and then leaves them alone,
// because each query to one of them would wait for up to 10 s.
type Silent []record.ShardID

// FindSilent asks the leaders of all remote shards, for at most RefreshTimeout. On a node that has
// all shards it returns at once.
func FindSilent(ctx context.Context, b *broker.Broker) Silent {
	return refresh(ctx, b, slices.DeleteFunc(slices.Clone(b.Shards()), func(id record.ShardID) bool { return !b.Remote(id) }))
}

// FindSilentOf is FindSilent for the shards of some partitions.
func FindSilentOf(ctx context.Context, b *broker.Broker, parts ...*shard.Partition) Silent {
	var remote []record.ShardID
	for _, p := range parts {
		if id := p.Shard(); b.Remote(id) && !slices.Contains(remote, id) {
			remote = append(remote, id)
		}
	}
	return refresh(ctx, b, remote)
}

// RefreshShards is like SyncShards, for operations that only read. If a shard has no leader, such
// an operation shows this node's possibly stale replica, or else that the shard is silent.
func RefreshShards(ctx context.Context, b *broker.Broker) Silent {
	return refresh(ctx, b, b.Shards())
}

func refresh(ctx context.Context, b *broker.Broker, shards []record.ShardID) (silent Silent) {
	ctx, cancel := b.WithTimeout(ctx, RefreshTimeout)
	defer cancel()
	for i, err := range PassBarriers(ctx, b, shards) {
		if err != nil && b.Remote(shards[i]) {
			silent = append(silent, shards[i])
		}
	}
	slices.Sort(silent)
	return silent
}

// SyncShards waits until this node has applied everything that the data shards had committed
// before the call.
func SyncShards(ctx context.Context, b *broker.Broker) error {
	return cmp.Or(PassBarriers(ctx, b, b.Shards())...)
}

// PassBarriers waits for the read barriers of some shards, and returns the result of each.
func PassBarriers(ctx context.Context, b *broker.Broker, shards []record.ShardID) []error {
	pending := make([]chan error, len(shards))
	for i, id := range shards {
		pending[i] = make(chan error, 1)
		b.ReadBarrier(id, func(err error) { pending[i] <- err })
	}
	results := make([]error, len(shards))
	for i, result := range pending {
		select {
		case results[i] = <-result:
		case <-ctx.Done():
			results[i] = ctx.Err()
			if len(result) > 0 {
				results[i] = <-result
			}
		}
	}
	return results
}

// Hides reports whether any of the partitions lies in a silent shard.
func (s Silent) Hides(parts ...*shard.Partition) bool {
	return slices.ContainsFunc(parts, func(p *shard.Partition) bool { return slices.Contains(s, p.Shard()) })
}

// Of returns the silent shards that hold any of the partitions.
func (s Silent) Of(parts ...*shard.Partition) Silent {
	return slices.DeleteFunc(slices.Clone(s), func(id record.ShardID) bool { return !(Silent{id}).Hides(parts...) })
}

// RenewBounds is broker.Broker.RenewBounds for the partitions that s does not hide.
func (s Silent) RenewBounds(ctx context.Context, b *broker.Broker, parts []*shard.Partition, f shard.Freshness) error {
	return b.RenewBounds(ctx, s.without(parts), f)
}

// Views returns the current view of each partition that s does not hide.
func (s Silent) Views(ctx context.Context, b *broker.Broker, parts []*shard.Partition) (map[*shard.Partition]*shard.View, error) {
	parts = s.without(parts)
	views, err := b.AwaitViews(ctx, parts, shard.Recent)
	byPartition := make(map[*shard.Partition]*shard.View, len(views))
	for i := range views {
		byPartition[parts[i]] = &views[i]
	}
	return byPartition, err
}

func (s Silent) without(parts []*shard.Partition) []*shard.Partition {
	return slices.DeleteFunc(slices.Clone(parts), func(p *shard.Partition) bool { return s.Hides(p) })
}

// Answering returns the data shards that are not silent.
func (s Silent) Answering(b *broker.Broker) []record.ShardID {
	return slices.DeleteFunc(slices.Clone(b.Shards()), func(id record.ShardID) bool { return slices.Contains(s, id) })
}

// PartitionsWithGroups returns the partitions that have Redis groups, except in silent shards.
func (s Silent) PartitionsWithGroups(ctx context.Context, b *broker.Broker) ([]*shard.Partition, error) {
	return broker.AwaitValueContext(ctx, func(done func([]*shard.Partition, error)) { b.RedisGroups.Partitions(s.Answering(b), done) })
}

// Err returns an Unavailable error that names the silent shards, or nil if there are none.
func (s Silent) Err() error {
	if len(s) == 0 {
		return nil
	}
	return Errorf(Unavailable, "no leader answers for %s, of which this node has no replica; 'polylog cluster status' shows the cause", ShardList(s))
}

// maxNamedShards is the number of shards that a message names.
const maxNamedShards = 8

// ShardList returns "shard 1", "shards 1, 2" or "shards 1, 2, ... and 7 more".
func ShardList(ids []record.ShardID) string {
	if len(ids) == 1 {
		return fmt.Sprint("shard ", ids[0])
	}
	var texts []string
	for _, id := range ids[:min(len(ids), maxNamedShards)] {
		texts = append(texts, fmt.Sprint(id))
	}
	text := "shards " + strings.Join(texts, ", ")
	if more := len(ids) - maxNamedShards; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
