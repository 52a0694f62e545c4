package queues

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// appendTimeQuery is Queue.AppendTime for a remote queue, whose records then need not be sent.
type appendTimeQuery struct {
	queues *Queues
	id     record.PartitionID
	offset record.Offset
	ms     int64
}

func (*appendTimeQuery) Kind() shard.QueryKind { return shard.QueryAppendTime }

func (q *appendTimeQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.Int(f, &q.offset)
}

func (q *appendTimeQuery) Reply(f *codec.Fields) { codec.Int(f, &q.ms) }

func (q *appendTimeQuery) Answer(s *shard.Shard, done func(error)) {
	s.ReadReplica(q.id, done, func(p *shard.Replica) (err error) {
		if p.Partition().Topic() != nil { // a reader's errors name the topic
			q.ms, err = q.queues.of(p.Partition()).AppendTime(q.offset)
		}
		return err
	})
}

// Refusal says why a queue's oldest dead letter is stuck.
type Refusal struct {
	// Waiting is the number of dead letters that wait in the queue.
	Waiting int64
	// Reason is nil if none is stuck. Otherwise a target refuses the oldest, or it cannot be read.
	Reason error
}

// refusalQuery is Queue.DeadLetterRefusal.
type refusalQuery struct {
	queues *Queues
	id     record.PartitionID
	Refusal
}

func (*refusalQuery) Kind() shard.QueryKind     { return shard.QueryDeadLetterRefusal }
func (q *refusalQuery) Request(f *codec.Fields) { codec.Uint(f, &q.id) }

func (q *refusalQuery) Reply(f *codec.Fields) {
	codec.Int(f, &q.Waiting)
	shard.ErrorField(f, &q.Reason)
}

func (q *refusalQuery) Answer(s *shard.Shard, done func(error)) {
	p := s.ReplicaOf(q.id)
	if p == nil {
		done(nil)
		return
	}
	q.queues.of(p.Partition()).findRefusal(func(waiting int64, reason error) {
		q.Refusal = Refusal{waiting, reason}
		done(nil)
	})
}

// thenRecountLog returns a callback that renews the bounds from which Stats counts the records of a
// remote stream or topic, and then calls done.
func (q *Queue) thenRecountLog(done func(error)) func(error) {
	return func(err error) {
		q.owner.all.node.Views([]*shard.Partition{q.part}, shard.Recent, func(_ []shard.View, failure error) { done(cmp.Or(err, failure)) })
	}
}
