package metadata

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// changeMembers applies a membership command. New shards enter the catalog and the node together with
// their placements.
func (m *machine) changeMembers(now record.LogTime, cmd member.Command) (member.Result, error) {
	add, ok := cmd.(*member.AddShards)
	if !ok {
		return m.members.Apply(now, cmd)
	}
	var ids []record.ShardID
	for i := range add.Places {
		ids = append(ids, add.Places[i].Shard)
	}
	if err := m.catalog.CheckAddShards(ids); err != nil {
		return member.Result{}, fmt.Errorf("%w: %w", member.ErrStale, err)
	}
	result, err := m.members.Apply(now, cmd)
	if err == nil {
		m.catalog.AddShards(ids)
		m.meta.node.AddShards(ids)
	}
	return result, err
}

// ShardBecameRemote publishes the topics of a shard again, so that the catalog defines its
// partitions and queues in place of the replica. A topic that is not settled follows when it is.
func (h Hooks) ShardBecameRemote(id record.ShardID) {
	h.Post(func() {
		c := h.meta.machine.catalog
		for _, t := range c.Topics() {
			if c.Settled(t.ID) && slices.ContainsFunc(t.Partitions, func(p topic.Placement) bool { return p.Shard == id }) {
				h.meta.publishTopic(t)
			}
		}
	})
}

// PartitionsOf passes done a function that reports whether a partition is one that the catalog has
// now in a shard, or a hidden one of that shard. Any goroutine may call that function.
func (h Hooks) PartitionsOf(id record.ShardID, done func(owns func(record.PartitionID) bool)) {
	h.Post(func() {
		own := map[record.PartitionID]bool{}
		for _, t := range h.meta.machine.catalog.Topics() {
			for _, p := range t.Partitions {
				if p.Shard == id {
					own[p.ID] = true
				}
			}
		}
		done(func(p record.PartitionID) bool {
			home, _ := p.HiddenParts()
			return own[p] || p.Hidden() && home == id
		})
	})
}
