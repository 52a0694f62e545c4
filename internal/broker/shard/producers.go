package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// PartitionProducer is a producer that has written to a partition.
type PartitionProducer struct {
	dedup.Producer
	// First is where its transaction begins, -1 if none is open.
	First record.Offset
}

// Producers answers with the idempotent producers that a partition remembers, ordered by id. It
// works on any replica, from its local state.
func (p *Replica) Producers(done func([]PartitionProducer, error)) {
	s := p.shard
	if s.Closed() {
		done(nil, replica.ErrStopped)
		return
	}
	s.Post(func() {
		if p.state == nil {
			done(nil, topic.ErrUnknownPartition)
			return
		}
		first := map[int64]record.Offset{}
		for _, t := range p.state.Transactions() {
			first[t.Producer] = t.First
		}
		var all []PartitionProducer
		for _, known := range s.producers.Producers(p.id) {
			o, ok := first[known.ID]
			if !ok {
				o = -1
			}
			all = append(all, PartitionProducer{known, o})
		}
		done(all, nil)
	})
}
