package kinesis

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A partition that is recovered (ADR 56) may lose its last records, and gives their offsets to new ones. Clients
// hold their positions in iterators and sequence numbers, so those are moved back when they are used.

// recoveries returns shard.Partition.Recoveries for a Kinesis shard.
func (r *request) recoveries(s *topic.KinesisShard) uint32 {
	if s.Partition == topic.NoPartition {
		return 0
	}
	return r.stream.Partitions[s.Partition].Recoveries()
}

// followRecoveries moves a cursor back to where its partition has continued, if it has missed a recovery.
func (r *request) followRecoveries(c *cursor) error {
	if c.shard.Partition == topic.NoPartition {
		return nil
	}
	at, err := r.stream.Partitions[c.shard.Partition].FollowRecoveries(shard.ReadPosition{Next: c.next, Recoveries: c.recoveries})
	c.next, c.recoveries = at.Next, at.Recoveries
	return err
}

// surviving returns q, unless a recovery has lost its place. It then returns the gap before the first record
// that the client cannot have read.
func (r *request) surviving(s *topic.KinesisShard, q sequence) (sequence, error) {
	if r.recoveries(s) == 0 || q.index == 0 || q.index == endIndex {
		return q, nil
	}
	if q.behind {
		c := &cursor{s, q.index, q.recoveries}
		err := r.followRecoveries(c)
		q.index = c.next
		return q, err
	}
	// A record's number must never change, so it counts no recoveries. But if a record up to its offset has
	// arrived in a later second, or the log ends earlier, the record was lost.
	x, log, err := r.stream.Extent(s)
	if err != nil {
		return q, err
	}
	later, err := log.FindID(record.EntryID{Time: record.LogTime(q.second+1) * 1000}, x.To)
	if err == nil && later < q.index {
		q.index, q.behind = later, true
	}
	return q, err
}
