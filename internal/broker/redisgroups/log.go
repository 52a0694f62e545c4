package redisgroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// partitionLog adapts a partition to redisstream.Log. It belongs to the shard's loop.
type partitionLog struct {
	shard *shard.Shard
	part  *shard.Partition
	now   record.LogTime
}

// logOf returns the log of a partition. The result is valid until the next call.
func (c *component) logOf(now record.LogTime, p *shard.Partition) redisstream.Log {
	c.log = partitionLog{c.shard, p, now}
	return &c.log
}

// Ends implements redisstream.Log.
func (l *partitionLog) Ends() redisstream.Ends {
	e := shard.EndsOf(l.part)
	return redisstream.Ends{
		Start:   e.LogStartOffset,
		End:     e.High,
		Len:     e.Len(),
		Added:   max(int64(e.High)+e.Added, e.Len()),
		LastID:  e.LastID,
		Deleted: e.Deleted,
	}
}

// RemovedEnd implements redisstream.Log.
func (l *partitionLog) RemovedEnd() record.Offset { return l.part.LastReplica().State().RemovedEnd() }

// Has implements redisstream.Log.
func (l *partitionLog) Has(o record.Offset) bool {
	s := l.part.LastReplica().State()
	return o >= s.LogStart() && o < s.HighWatermark() && !s.Holes().Has(o)
}

// Skip implements redisstream.Log.
func (l *partitionLog) Skip(from record.Offset, n int64) record.Offset {
	s := l.part.LastReplica().State()
	return min(s.Holes().Skip(from, n), s.HighWatermark())
}

// Trim implements redisstream.Log. It also trims deleted records at the new start, so that the
// log begins with an existing entry.
func (l *partitionLog) Trim(to record.Offset) { l.shard.Trim(l.now, l.part, l.Skip(to, 0)) }

// Delete implements redisstream.Log.
func (l *partitionLog) Delete(offsets []record.Offset, highest record.EntryID) {
	l.shard.DeleteEntries(l.now, l.part, offsets, highest)
}

// entryLog replaces partitionLog for trims once the partition's gaps (the offsets of
// transaction markers and aborted records) are in the Raft log. It does not count gaps as
// entries, and it ends at the offset up to which the gaps are known.
type entryLog struct{ partitionLog }

// trimLogOf is logOf for a trim.
func (c *component) trimLogOf(now record.LogTime, p *shard.Partition) redisstream.Log {
	if p.LastReplica().State().Gaps() == nil {
		return c.logOf(now, p)
	}
	c.trimLog = entryLog{partitionLog{c.shard, p, now}}
	return &c.trimLog
}

// Ends implements redisstream.Log.
func (l *entryLog) Ends() redisstream.Ends {
	ends, e := l.partitionLog.Ends(), l.part.LastReplica().State().Entries()
	ends.End, ends.Len = e.End, e.Len()
	return ends
}

// Skip implements redisstream.Log.
func (l *entryLog) Skip(from record.Offset, n int64) record.Offset {
	e := l.part.LastReplica().State().Entries()
	return e.Skip(from, n)
}

// Trim implements redisstream.Log.
func (l *entryLog) Trim(to record.Offset) { l.shard.Trim(l.now, l.part, l.Skip(to, 0)) }

// trimmable reports whether the settings of a partition allow trimming: one that is only
// compacted keeps the last record of every key.
func trimmable(p *shard.Partition) bool {
	s := p.LastReplica().State().Settings()
	return s.Delete || !s.Compact
}

// Trim implements shard.Streams.
func (c *component) Trim(now record.LogTime, p *shard.Partition, t redisstream.Trim) {
	if trimmable(p) {
		c.state.Trim(p.ID(), c.trimLogOf(now, p), &t)
	}
}

// Duplicate implements shard.Streams.
func (c *component) Duplicate(p record.PartitionID, m redisstream.Message) (record.EntryID, error) {
	return c.state.Duplicate(p, &m)
}

// Remember implements shard.Streams.
func (c *component) Remember(now record.LogTime, p record.PartitionID, m redisstream.Message, id record.EntryID) {
	c.state.Remember(now, p, &m, id)
}
