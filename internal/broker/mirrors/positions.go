package mirrors

import (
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
	askEach(x.node, parts, func(l *listQuery[Position]) shard.Query { return positionsQuery{l} }, done)
}

// positionsQuery is Positions for one shard.
type positionsQuery struct{ *listQuery[Position] }

func (positionsQuery) Kind() shard.QueryKind                     { return shard.QueryMirrorPositions }
func (q positionsQuery) Reply(f *codec.Fields)                   { q.reply(f, positionFields) }
func (q positionsQuery) Answer(s *shard.Shard, done func(error)) { q.answer(s, positionOf, done) }

func positionFields(f *codec.Fields, p *Position) {
	codec.Int(f, &p.LogStart)
	f.Bool(&p.Started)
	codec.Int(f, &p.End)
	codec.Int(f, &p.Stable)
	codec.Int(f, &p.SourceEpoch)
	codec.Int(f, &p.LastTimestamp)
	codec.List(f, &p.open, shard.AnyLength, func(f *codec.Fields, t *topic.Transaction) {
		codec.Int(f, &t.Producer)
		codec.Int(f, &t.Epoch)
	})
}

func positionOf(p *shard.Partition) Position {
	st := p.LastReplica().State()
	at := Position{LogStart: st.LogStart(), Copied: st.Copied()}
	if st.Settings().Mirror.Phase == topic.Opening {
		at.open = st.Transactions()
	}
	return at
}
