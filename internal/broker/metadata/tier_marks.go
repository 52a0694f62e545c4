package metadata

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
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
	q := new(tieredQuery)
	m.meta.node.Query(shards[0], q, shard.Fresh, func(err error) {
		if err != nil || slices.ContainsFunc(q.partitions, func(p record.PartitionID) bool { return partitions[p] }) {
			done(err == nil, err)
			return
		}
		m.findTiered(shards[1:], partitions, done)
	})
}

// tieredQuery asks for a shard's partitions that have an object or an upload.
type tieredQuery struct{ partitions []record.PartitionID }

func (*tieredQuery) Kind() shard.QueryKind { return shard.QueryTiered }
func (*tieredQuery) Request(*codec.Fields) {}
func (q *tieredQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.partitions, shard.AnyLength, codec.Uint)
}

func (q *tieredQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.partitions = s.TierIndex().Partitions()
		for _, o := range s.TierIndex().Begun() {
			q.partitions = append(q.partitions, o.Partition)
		}
		return nil
	})
}
