package queues

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A queue that mirrors another cluster's only follows that queue (ADR 57). Its dispatcher admits no record
// until the queue opens, so nothing is delivered, expired or dead-lettered.

// mirrored reports whether the partition is a mirror that has not opened. It is called on the shard's loop.
func (q *Queue) mirrored() bool { return q.part.LastReplica().State().Refusal() != nil }

// IsMirror reports whether the queue is a mirror that has not opened. It may be called from any goroutine.
func (q *Queue) IsMirror() bool {
	t := q.Topic()
	return t != nil && t.Mirror.Phase.Closed()
}

// AppendState implements shard.MirroredComponent.
func (q *shardQueues) AppendState(dst []byte, p *shard.Partition) []byte {
	if x := q.queues[p.ID()]; x != nil {
		return x.set.AppendCopy(dst)
	}
	return dst
}

// MergeState implements shard.MirroredComponent.
func (q *shardQueues) MergeState(e *replica.Entry, p *shard.Partition, state []byte) error {
	c, err := lease.DecodeCopy(state, p.LastReplica().State().HighWatermark())
	if err != nil {
		return err
	}
	if q.queues[p.ID()] == nil { // the source's topic is consumed as a queue
		q.open(&lease.Open{Partition: p.ID(), Settings: c.Settings})
	}
	x := q.queues[p.ID()]
	bytes := x.set.Bytes()
	q.state.Merge(e.Now, x.set, c)
	if !x.declared() {
		x.assumeDelivered(0, min(c.Next, x.set.Next()))
	}
	if x.set.SettledAbove() > settledLag {
		q.shard.NoteSettled(max(bytes-x.set.Bytes(), 0))
	}
	if d := x.dispatcher; d != nil {
		d.bodies.done = false
		d.Sweep()
	}
	q.updateSet(e, x.set)
	return nil
}

func (q *Queue) assumeDelivered(priority uint8, below record.Offset) {
	var d *lease.Dispatcher
	if q.dispatcher != nil {
		d = q.dispatcher.Dispatcher
	}
	q.owner.state.AssumeDelivered(q.set, d, priority, below)
}

// appendCopied adds the records that a mirror has copied from a queue, with their times there.
func (q *Queue) appendCopied(e *replica.Entry, a *shard.AppendedBatch) {
	from := a.Origin
	delay := max(int64(from.Due-e.Now), 0)
	q.owner.state.AppendCopied(q.set, lease.Batch{
		Range: lease.Range{First: a.First, Last: a.Last},
		TTL:   from.TTL,
		Bytes: from.BodyBytes,
		Delay: delay,
	})
	q.assumeDelivered(a.Priority, a.Last+1)
	q.schedule(e, a, delay)
}

// DescribeRecords implements shard.Delays. A batch is due when the first of its records is.
func (q *shardQueues) DescribeRecords(id record.PartitionID, batches []topic.Span, origins []topic.Origin) (err error) {
	x := q.queues[id]
	if x == nil {
		return topic.ErrUnknownPartition
	}
	var waiting []int
	total := 0
	for i, b := range batches {
		if origins[i].TTL, err = q.state.TTL(x.set, max(b.First, min(x.set.FirstUnsettled(), b.Last))); err != nil {
			return err
		}
		delayed, others := x.set.Delayed(lease.Range(b))
		total += delayed
		if delayed > 0 && others == 0 {
			waiting = append(waiting, i)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	times, err := q.schedule.Find(id, batches[0].First, batches[len(batches)-1].Last, total)
	for _, i := range waiting {
		for o := batches[i].First; o <= batches[i].Last; o++ {
			if at, ok := times[o]; ok {
				at -= q.shard.TimeOffset()
				origins[i].Due = min(cmp.Or(origins[i].Due, at), at)
			}
		}
	}
	return err
}
