package metadata

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A change of a topic is answered when its shards have applied it. This file keeps changes from waiting
// for a shard that has lost its leader. All of it runs on the metadata group's loop.

// avoidUnavailable steers a new topic to the available shards. If a command needs an unavailable shard, it
// returns ErrUnavailable, so that the command is refused before it changes anything.
func (m *machine) avoidUnavailable(cmd topic.CatalogCommand) error {
	switch cmd := cmd.(type) {
	case *topic.CreateTopic:
		return m.steer(cmd)
	case *topic.AlterConfigs:
		return m.checkShardsOf(m.catalog.ByUUID(cmd.UUID))
	case *topic.Annotate:
		return m.checkShardsOf(m.catalog.ByUUID(cmd.UUID))
	case *topic.CreatePartitions, *topic.Reshard: // apply may put a new partition into any shard
		return m.checkShards(m.catalog.Shards()...)
	}
	return nil
}

// steer is avoidUnavailable for a new topic.
func (m *machine) steer(cmd *topic.CreateTopic) error {
	unavailable := m.checkShards(m.catalog.Shards()...)
	switch {
	case unavailable == nil || m.catalog.Lookup(cmd.Tenant, cmd.Name) != nil: // apply says that it exists
		return nil
	case len(cmd.Shards) > 0:
		return m.checkShards(cmd.Shards...)
	case cmd.Affinity != "":
		return m.checkShards(m.catalog.SlotShard(topic.SlotOf("", cmd.Affinity)))
	}
	usable := slices.DeleteFunc(m.catalog.EmptiestShards(), func(id record.ShardID) bool { return m.meta.node.Shard(id).Unavailable() })
	if len(usable) == 0 {
		return unavailable
	}
	cmd.Shards = usable
	return nil
}

// checkShards returns ErrUnavailable for the first of the shards that is unavailable.
func (m *machine) checkShards(ids ...record.ShardID) (err error) {
	for _, id := range ids {
		err = cmp.Or(err, m.meta.node.Shard(id).CheckAvailable())
	}
	return err
}

// checkShardsOf is checkShards for the shards of a topic, which may be nil.
func (m *machine) checkShardsOf(t *topic.Topic) error {
	if s := m.unavailableShardOf(t); s != nil {
		return s.UnavailableError(false)
	}
	return nil
}

// unavailableShardOf returns an unavailable shard of a topic, or nil. The topic may be nil.
func (m *machine) unavailableShardOf(t *topic.Topic) *shard.Shard {
	if t == nil {
		return nil
	}
	for _, at := range t.Partitions {
		if s := m.meta.node.Shard(at.Shard); s.Unavailable() {
			return s
		}
	}
	return nil
}

// releaseStuckWaiters answers the changes that are logged, and wait for an unavailable shard. A deletion
// succeeds, because no client sees the topic any more.
func (m *machine) releaseStuckWaiters() {
	for _, id := range shard.SortedKeys(m.waiting) {
		t := m.catalog.ByID(id)
		switch s := m.unavailableShardOf(t); {
		case s == nil:
		case t.Deleted:
			m.notifySettled(t)
		default:
			waiting := m.waiting[id]
			delete(m.waiting, id)
			for _, settled := range waiting {
				settled(nil, fmt.Errorf("the change of %q takes effect when its shard returns: %w", t.Name, s.UnavailableError(true)))
			}
		}
	}
}
