package mirrors

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// listQuery is the common part of the queries that return a T for each of some partitions.
type listQuery[T any] struct {
	partitions []record.PartitionID
	found      []T
}

// askEach sends a Fresh query to each shard that has some of the partitions, and passes done the results in
// the order of the partitions.
func askEach[T any](n *shard.Node, parts []*shard.Partition, query func(*listQuery[T]) shard.Query, done func([]T, error)) {
	found := make([]T, len(parts))
	byShard := map[record.ShardID][]int{}
	for i, p := range parts {
		byShard[p.Shard()] = append(byShard[p.Shard()], i)
	}
	answered := shard.Gather(len(byShard), func(err error) { done(found, err) })
	for _, id := range shard.SortedKeys(byShard) {
		l := new(listQuery[T])
		for _, i := range byShard[id] {
			l.partitions = append(l.partitions, parts[i].ID())
		}
		n.Query(id, query(l), shard.Fresh, func(err error) {
			for k := 0; err == nil && k < len(l.found); k++ {
				found[byShard[id][k]] = l.found[k]
			}
			answered(err)
		})
	}
}

func (l *listQuery[T]) Request(f *codec.Fields) {
	codec.List(f, &l.partitions, topic.MaxPartitions, codec.Uint)
}

func (l *listQuery[T]) reply(f *codec.Fields, element func(*codec.Fields, *T)) {
	codec.List(f, &l.found, len(l.partitions), element)
	f.Require(len(l.found) == len(l.partitions), "number of partitions")
}

// answer calls describe for each partition, on the shard's loop.
func (l *listQuery[T]) answer(s *shard.Shard, describe func(*shard.Partition) T, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		l.found = make([]T, len(l.partitions))
		for i, id := range l.partitions {
			p := s.Partition(id)
			if p == nil {
				return fmt.Errorf("%w: %d", topic.ErrUnknownPartition, id)
			}
			l.found[i] = describe(p)
		}
		return nil
	})
}
