package metadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ChangeTierMark proposes a *topic.MarkTiered or a *topic.UnmarkTiered. done must not block.
func (x *Metadata) ChangeTierMark(cmd topic.CatalogCommand, done func(error)) {
	x.machine.Proposer().ProposeOwn(shard.KindCatalog, cmd.AppendTo(nil), func(_ any, err error) { done(err) })
}

// checkWithShards passes the result of check to done. A topic's mark outlives its tiered records,
// so after a *topic.TieredError it asks the shards, removes the mark if they have no such records,
// and checks again. It is called on the group's loop, where check and done run too.
func (m *machine) checkWithShards(check func() error, done func(error)) {
	refusal := check()
	var marked *topic.TieredError
	if !errors.As(refusal, &marked) {
		done(refusal)
		return
	}
	partitions := map[record.PartitionID]bool{}
	shards := map[record.ShardID]bool{}
	for _, p := range marked.Topic.Partitions {
		partitions[p.ID], shards[p.Shard] = true, true
	}
	m.findTiered(shard.SortedKeys(shards), partitions, func(found bool, err error) {
		if found {
			err = refusal
		}
		if err != nil {
			m.Post(func() { done(err) })
			return
		}
		m.meta.ChangeTierMark(&topic.UnmarkTiered{UUID: marked.Topic.UUID, Upload: marked.Upload}, func(err error) {
			m.Post(func() {
				if err != nil && !errors.Is(err, topic.ErrStale) && !errors.Is(err, topic.ErrUnknownTopic) {
					done(err)
					return
				}
				m.checkWithShards(check, done)
			})
		})
	})
}

// findTiered reports whether one of the shards has an object or an upload of one of the partitions.
// done runs on any goroutine.
func (m *machine) findTiered(shards []record.ShardID, partitions map[record.PartitionID]bool, done func(found bool, err error)) {
	if len(shards) == 0 {
		done(false, nil)
		return
	}
	node := m.meta.node
	if node.Shard(shards[0]).Remote() {
		done(false, fmt.Errorf("the topic may have records in object storage: %w", shard.ErrRemote))
		return
	}
	node.ReadBarrier(shards[0], func(err error) {
		if err != nil {
			done(false, err)
			return
		}
		s := node.Shard(shards[0])
		s.Post(func() {
			index := s.TierIndex()
			if slices.ContainsFunc(index.Partitions(), func(p record.PartitionID) bool { return partitions[p] }) ||
				slices.ContainsFunc(index.Begun(), func(o tier.Object) bool { return partitions[o.Partition] }) {
				done(true, nil)
				return
			}
			m.findTiered(shards[1:], partitions, done)
		})
	})
}
