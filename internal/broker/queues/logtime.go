package queues

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// RewindTime implements shard.Component.
func (q *shardQueues) RewindTime(e *replica.Entry) {
	q.state.RewindTime(e.Now, e.Rewound)
	q.followTime(e)
}

// followTime takes over an entry's time and hold.
func (q *shardQueues) followTime(e *replica.Entry) {
	q.now, q.nowAt, q.heldTTL = e.Now, q.clock.Mono(), q.shard.HeldTTL(e)
	if q.timeOffset == e.Offset {
		return
	}
	q.timeOffset = e.Offset
	for _, id := range shard.SortedKeys(q.queues) {
		if d := q.queues[id].dispatcher; d != nil {
			d.heads, d.existing = nil, existing{}
			q.touch(d)
		}
	}
}

// holds reports whether a record with the given TTL must not expire for now.
func (q *shardQueues) holds(ttl record.LogTime) bool { return int64(ttl) >= q.heldTTL }

// existing says that a queue's records below an offset existed at a log time.
type existing struct {
	below record.Offset
	at    record.LogTime
}

// redate corrects the time of a record that was appended before a rewind, and so is dated in the
// future. Its TTL begins when this leader first meets such a record. Otherwise it would not expire
// before the wrong date, and neither would the records behind it.
func (d *dispatcher) redate(f *bufferedRecord) {
	if d.q.timeOffset == 0 || f.time <= d.q.now {
		return
	}
	if f.record.Offset >= d.existing.below {
		d.existing = existing{d.Set().Next(), d.q.logTime()}
	}
	f.time = min(f.time, d.existing.at)
}
