package queues

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// settledPages implements store.Settled: it tells the store which records of queues are
// settled, from the lease set pages of the checkpoint.
type settledPages struct{}

// PageAt implements store.Settled.
func (settledPages) PageAt(p record.PartitionID, o record.Offset) []byte {
	return append([]byte{byte(shard.KindLease)}, lease.SettledPage(p, o)...)
}

// ReadPage implements store.Settled.
func (settledPages) ReadPage(key, value []byte, yield func(p record.PartitionID, first, last record.Offset)) error {
	if len(key) == 0 || key[0] != byte(shard.KindLease) {
		return fmt.Errorf("page %q does not belong to a lease set", key)
	}
	return lease.ReadSettled(key[1:], value, yield)
}

// registerSettled tells the store whether it has to keep the settled records of a
// partition: it does if the queue is kept for replay, or if it is a topic that
// is consumed as a queue.
func (q *shardQueues) registerSettled(x *Queue) {
	if !x.declared() || x.set.Settings().Retention != 0 {
		q.shard.KeepSettled(x.part.ID(), nil)
		return
	}
	q.shard.KeepSettled(x.part.ID(), settledPages{})
}

// UnsettledTail returns an offset from which on no record is settled, so that the store has dropped
// none. It is the queue's end if records were settled out of order. Only the shard's loop may call it.
func (q *Queue) UnsettledTail() record.Offset {
	if q.set == nil || q.set.SettledAbove() > 0 {
		return q.part.LastReplica().State().HighWatermark()
	}
	return q.set.FirstUnsettled()
}

// noteSettledAhead reports settled bytes to the store when many records are settled above an
// old unsettled record, which keeps the log start offset from advancing. In the usual case the
// store learns of settled bytes as the log start offset advances.
func (q *shardQueues) noteSettledAhead(r *lease.Report) {
	for i := range r.Changes {
		c := &r.Changes[i]
		if set := q.state.Lookup(c.Partition); set != nil && set.SettledAbove() > settledLag {
			q.shard.NoteSettled(c.Bytes)
		}
	}
}
