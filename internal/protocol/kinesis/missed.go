package kinesis

import (
	"maps"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// MissedRecords counts the records that retention or a trim deleted before a reader at this node had reached them.
// The protocol cannot tell the reader: as at Amazon, it continues with the oldest record. It is safe for concurrent use.
type MissedRecords struct {
	clock clock.Clock
	keep  time.Duration

	mu     sync.Mutex
	shards map[shardOfStream]missed
	pruned time.Duration
}

type shardOfStream struct {
	stream    StreamName
	partition record.PartitionID
}

type missed struct {
	records int64
	// below is the offset up to which they are counted, so that a repeated request adds nothing.
	below record.Offset
	// at is the monotonic time of the last read that skipped records.
	at time.Duration
}

// NewMissedRecords returns a counter that forgets a shard once no read of it has skipped records for the given time.
func NewMissedRecords(c clock.Clock, keep time.Duration) *MissedRecords {
	return &MissedRecords{clock: c, keep: keep, shards: map[shardOfStream]missed{}}
}

// add notes that a reader has skipped the offsets [from, to).
func (m *MissedRecords) add(s shardOfStream, from, to record.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Mono()
	if now-m.pruned > m.keep {
		m.pruneLocked(now)
	}
	x := m.shards[s]
	x.records += int64(max(to-max(from, x.below), 0))
	x.records = max(x.records, int64(to-from)) // a second reader may have been further behind
	x.below, x.at = max(to, x.below), now
	m.shards[s] = x
}

func (m *MissedRecords) pruneLocked(now time.Duration) {
	m.pruned = now
	maps.DeleteFunc(m.shards, func(_ shardOfStream, x missed) bool { return now-x.at >= m.keep })
}

// Recent returns a lower bound for the missed records of each stream. The caller owns the map.
func (m *MissedRecords) Recent() map[StreamName]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pruneLocked(m.clock.Mono())
	all := map[StreamName]int64{}
	for s, x := range m.shards {
		all[s.stream] += x.records
	}
	return all
}

// skipTo moves a cursor up to start, the oldest offset of its shard. A cursor at 0 asks for the oldest record.
func (r *request) skipTo(c *cursor, log *shard.Log, start record.Offset) {
	if c.next >= start {
		return
	}
	end := start
	if replica := log.Partition().Replica(); replica != nil {
		end = min(end, replica.RemovedEnd())
	}
	if c.next > 0 && c.next < end {
		r.Missed.add(shardOfStream{StreamName{r.stream.Tenant, r.stream.Name}, log.Partition().ID()}, c.next, end)
	}
	c.next = start
}
