package coordinator

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// OpenTransaction links a producer id, which is all that a partition knows of a transaction, to its transactional id.
type OpenTransaction struct {
	Producer int64
	ID       string
}

// OpenTransactions answers with the unfinished transactions that a shard coordinates, ordered by producer id. It is for
// monitoring, like SurveyGroups.
func (co *Coordinator) OpenTransactions(id record.ShardID, done func([]OpenTransaction, error)) {
	q := &openQuery{co: co}
	co.node.Query(id, q, shard.Recent, func(err error) { done(q.found, err) })
}

// openQuery is OpenTransactions.
type openQuery struct {
	co    *Coordinator
	found []OpenTransaction
}

func (*openQuery) Kind() shard.QueryKind { return shard.QueryOpenTransactions }
func (*openQuery) Request(*codec.Fields) {}

func (q *openQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, shard.AnyLength, func(f *codec.Fields, t *OpenTransaction) {
		codec.Int(f, &t.Producer)
		f.String(&t.ID)
	})
}

func (q *openQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		for producer, id := range q.co.txnsIn(s.ID()).state.Unfinished() {
			q.found = append(q.found, OpenTransaction{producer, id})
		}
		slices.SortFunc(q.found, func(a, b OpenTransaction) int { return cmp.Compare(a.Producer, b.Producer) })
		return nil
	})
}
