package shard

import (
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// ReadPosition is a reader's place in a partition, in a form that stays valid across recoveries of the shard.
type ReadPosition struct {
	Next record.Offset
	// Recoveries is at most the number of the shard's recoveries when Next was chosen.
	Recoveries uint32
}

// FollowRecoveries returns the position from which a reader skips no record: no higher than where the partition
// has continued after the recoveries that at does not count yet. Only if there are any does it block, and fail
// like Node.AwaitQuery.
func (p *Partition) FollowRecoveries(at ReadPosition) (ReadPosition, error) {
	if p.Recoveries() <= at.Recoveries {
		return at, nil
	}
	q := &RecoveredEndsQuery{Since: at.Recoveries}
	if err := p.shard.node.AwaitQuery(p.shard.id, q, Fresh); err != nil {
		return at, err
	}
	for _, e := range q.Ends {
		if e.Partition == p.id {
			at.Next = min(at.Next, e.End)
		}
	}
	at.Recoveries = max(at.Recoveries, q.Count)
	return at, nil
}

// RecoveredEndsQuery asks how often a shard has been recovered, and where its partitions have continued since an
// earlier count.
type RecoveredEndsQuery struct {
	// Since is the earlier count. Count and Ends are the reply.
	Since, Count uint32
	Ends         []PartitionEnd
}

// PartitionEnd is a partition's Replica.RecoveredEnd.
type PartitionEnd struct {
	Topic     record.TopicID
	Partition record.PartitionID
	End       record.Offset
}

// Kind implements Query.
func (*RecoveredEndsQuery) Kind() QueryKind { return QueryRecoveredEnds }

// Request implements Query.
func (q *RecoveredEndsQuery) Request(f *codec.Fields) { codec.Uint(f, &q.Since) }

// Reply implements Query.
func (q *RecoveredEndsQuery) Reply(f *codec.Fields) {
	codec.Uint(f, &q.Count)
	codec.List(f, &q.Ends, AnyLength, func(f *codec.Fields, e *PartitionEnd) {
		codec.Uint(f, &e.Topic)
		codec.Uint(f, &e.Partition)
		codec.Int(f, &e.End)
	})
}

// Answer implements Query.
func (q *RecoveredEndsQuery) Answer(s *Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.Count, q.Ends = s.Recoveries(), nil
		for _, p := range s.Partitions() {
			if end, ok := p.LastReplica().RecoveredEnd(q.Since); ok {
				q.Ends = append(q.Ends, PartitionEnd{p.LastReplica().State().Topic(), p.ID(), end})
			}
		}
		return nil
	})
}
