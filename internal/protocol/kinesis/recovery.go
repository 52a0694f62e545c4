package kinesis

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A partition that is recovered (ADR 56), restored or failed over may lose its last records, and gives their
// offsets to new ones. Clients hold their positions in iterators and sequence numbers, so those are moved back
// when they are used.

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

// surviving returns q, unless the partition has lost its place. It then returns the gap before the first record
// that the client cannot have read.
func (r *request) surviving(s *topic.KinesisShard, q sequence) (sequence, error) {
	if s.Partition == topic.NoPartition || q.index == 0 || q.index == endIndex {
		return q, nil
	}
	if q.behind {
		c := &cursor{shard: s, next: q.index, recoveries: q.recoveries}
		err := r.followRecoveries(c)
		q.index = c.next
		return q, err
	}
	// A record's number must never change, so it counts no recoveries. But if a record up to its offset has
	// arrived in a later second, the record was lost, also in a restore of which the cluster has no record.
	// A number beyond the end of the log may be another stream's, unless the shard was recovered.
	x, log, err := r.stream.Extent(s)
	if err != nil {
		return q, err
	}
	later, err := log.FindID(firstIDAfter(q.second), x.To)
	if err != nil || later >= q.index || later == x.To && r.recoveries(s) == 0 {
		return q, err
	}
	// A Redis client can choose an id whose second does not fit into a sequence number, which then proves nothing.
	tooLarge, err := log.FindID(firstIDAfter(secondMask), x.To)
	if err == nil && tooLarge >= min(q.index, x.To) {
		q.index, q.behind = later, true
	}
	return q, err
}

// firstIDAfter returns the lowest entry id of the next second.
func firstIDAfter(second int64) record.EntryID {
	return record.EntryID{Time: record.LogTime(second+1) * 1000}
}
