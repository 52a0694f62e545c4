package mirrors

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Position says how far a partition is copied. After the topic has opened, End and Stable are the
// recorded ends: they do not include the markers of the aborted transactions, or the records of clients.
type Position struct {
	LogStart record.Offset
	topic.Copied

	open []topic.Transaction
}

// Positions passes done the positions of partitions in any shards, in order. They include every append
// that was committed before the call. Errors: ErrUnknownPartition, and those of shard.Node.Query.
func (x *Mirrors) Positions(parts []*shard.Partition, done func([]Position, error)) {
	found := make([]Position, len(parts))
	byShard := map[record.ShardID][]int{}
	for i, p := range parts {
		byShard[p.Shard()] = append(byShard[p.Shard()], i)
	}
	answered := shard.Gather(len(byShard), func(err error) { done(found, err) })
	for _, id := range shard.SortedKeys(byShard) {
		q := new(positionsQuery)
		for _, i := range byShard[id] {
			q.partitions = append(q.partitions, parts[i].ID())
		}
		x.node.Query(id, q, shard.Fresh, func(err error) {
			for n := 0; err == nil && n < len(q.found); n++ {
				found[byShard[id][n]] = q.found[n]
			}
			answered(err)
		})
	}
}

// positionsQuery is Positions for one shard.
type positionsQuery struct {
	partitions []record.PartitionID
	found      []Position
}

func (*positionsQuery) Kind() shard.QueryKind { return shard.QueryMirrorPositions }

func (q *positionsQuery) Request(f *codec.Fields) {
	codec.List(f, &q.partitions, maxPositions, codec.Uint)
}

func (q *positionsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, len(q.partitions), func(f *codec.Fields, p *Position) {
		codec.Int(f, &p.LogStart)
		f.Bool(&p.Started)
		codec.Int(f, &p.End)
		codec.Int(f, &p.Stable)
		codec.Int(f, &p.SourceEpoch)
		codec.List(f, &p.open, shard.AnyLength, func(f *codec.Fields, t *topic.Transaction) {
			codec.Int(f, &t.Producer)
			codec.Int(f, &t.Epoch)
		})
	})
	f.Require(len(q.found) == len(q.partitions), "number of positions")
}

func (q *positionsQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.found = make([]Position, len(q.partitions))
		for i, id := range q.partitions {
			p := s.Partition(id)
			if p == nil {
				return fmt.Errorf("%w: %d", topic.ErrUnknownPartition, id)
			}
			st := p.Replica().State()
			q.found[i] = Position{LogStart: st.LogStart(), Copied: st.Copied()}
			if st.Settings().Mirror.Phase == topic.Opening {
				q.found[i].open = st.Transactions()
			}
		}
		return nil
	})
}
