package broker

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// DeleteGroup deletes an empty group of any type with its offsets. A share group's offsets are
// stored with the partitions and are deleted first, so that after a failure the group still
// exists and the deletion can be retried. It fails with ErrMirrored if a mirror copies the offsets.
func (b *Broker) DeleteGroup(client shard.Client, id string, done func(error)) {
	if err := b.Metadata.OffsetsRefusal(id, nil); err != nil {
		done(err)
		return
	}
	since := b.node.Clock.Mono()
	dropOffsets := func(finished func(error)) { b.ShareGroups.DeleteShareOffsets(client, id, nil, finished) }
	b.Groups.WhileShareGroupEmpty(client, id, coordinator.DeleteGroup, dropOffsets, func(err error) {
		switch {
		case !errors.Is(err, group.ErrUnknownGroup):
			done(err)
		case b.node.Abandoned(client, since):
			done(shard.UnavailableError(false))
		default: // a group of another type has its offsets in its own shard, and goes in one step
			b.Groups.DeleteGroup(client, id, done)
		}
	})
}

// LacksCoordinator reports whether a shard that may hold groups or transactional ids has no leader. No node
// lists those of that shard then.
func (b *Broker) LacksCoordinator() bool {
	members := b.Metadata.Members()
	return slices.ContainsFunc(b.Shards(), func(id record.ShardID) bool {
		return b.node.Shard(id).Leader() == 0 && members.Placement(id).Set == 0 // later shards have no slots
	})
}
