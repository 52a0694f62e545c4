package coordinator

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// OpenTransaction is a transaction that has written to a partition and has not ended there.
type OpenTransaction struct {
	Partition record.PartitionID
	Producer  int64
	Epoch     int16
	// First is the offset of its first record.
	First record.Offset
}

// AbandonedTransactions passes done the open transactions that no coordinator will end, because the
// recovery of a shard has lost their marker or their coordinator's record. EndByHand ends them. Errors
// are those of shard.Node.Query.
func (co *Coordinator) AbandonedTransactions(done func([]OpenTransaction, error)) {
	// A coordinator knows a transaction from before its first record until after its last marker. So it
	// is abandoned if it was open before and after a moment at which no coordinator knew it.
	var rounds [][]*openQuery
	var ask func()
	ask = func() {
		shard.QueryAll(co.node, shard.Fresh, func() *openQuery { return new(openQuery) }, func(all []*openQuery, err error) {
			switch rounds = append(rounds, all); {
			case err != nil:
				done(nil, err)
			case len(rounds) < 3:
				ask()
			default:
				done(abandoned(rounds[0], rounds[1], rounds[2]), nil)
			}
		})
	}
	ask()
}

func abandoned(before, between, after []*openQuery) (found []OpenTransaction) {
	wasOpen, known := map[OpenTransaction]bool{}, map[OpenTransaction]bool{}
	for _, q := range before {
		for _, t := range q.open {
			wasOpen[t] = true
		}
	}
	for _, q := range between {
		for _, t := range q.coordinated {
			known[t] = true
		}
	}
	for _, q := range after {
		found = append(found, slices.DeleteFunc(q.open, func(t OpenTransaction) bool {
			return !wasOpen[t] || known[OpenTransaction{Partition: t.Partition, Producer: t.Producer}]
		})...)
	}
	return found
}

// openQuery asks for the transactions that are open in a shard's partitions, and for the partitions
// of those that it coordinates. The latter have only Partition and Producer.
type openQuery struct{ open, coordinated []OpenTransaction }

func (*openQuery) Kind() shard.QueryKind { return shard.QueryOpenTransactions }
func (*openQuery) Request(*codec.Fields) {}

func (q *openQuery) Reply(f *codec.Fields) {
	for _, list := range []*[]OpenTransaction{&q.open, &q.coordinated} {
		codec.List(f, list, shard.AnyLength, func(f *codec.Fields, t *OpenTransaction) {
			codec.Uint(f, &t.Partition)
			codec.Int(f, &t.Producer)
			codec.Int(f, &t.Epoch)
			codec.Int(f, &t.First)
		})
	}
}

func (q *openQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		for _, p := range s.Partitions() {
			for _, t := range p.LastReplica().State().Transactions() {
				if t.First >= 0 {
					q.open = append(q.open, OpenTransaction{p.ID(), t.Producer, t.Epoch, t.First})
				}
			}
		}
		state := s.Component(shard.KindTxn).(*txns).state
		for _, id := range slices.Sorted(slices.Values(state.Names())) {
			if d, _ := state.Describe(id); d.Started >= 0 {
				for _, p := range d.Partitions {
					q.coordinated = append(q.coordinated, OpenTransaction{Partition: p.ID, Producer: d.Producer})
				}
			}
		}
		return nil
	})
}
