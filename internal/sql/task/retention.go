package task

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// windowTrimmer deletes the expired windows from the sink's partitions in a task's home shard: see
// plan.Sink.Retention. A topic's own retention goes by the clock, and would delete the results of old
// records at once.
//
// Each round deletes what the round before it has found, so that consumers have time to read the results
// of a backfill. A round that fails is made up for by the next.
type windowTrimmer struct {
	// dueAt is the clock's time of the next round, in ms.
	dueAt int64
	// expired holds, by partition, the offset below which all records had expired at the last round.
	expired map[int]record.Offset
}

// step runs a round if one is due.
func (w *windowTrimmer) step(e *environment, now int64) {
	t, retention := e.sink.topic, e.spec.Plan.Sink.Retention
	if t == nil || retention == 0 {
		return
	}
	if now >= w.dueAt {
		w.dueAt = now + min(max(retention, shortestTrimInterval.Milliseconds()), longestTrimInterval.Milliseconds())
		if s := t.Settings; s.Compact && s.Delete && s.RetentionMs < 0 {
			// One timestamp in the future must not expire all other windows.
			w.trim(t, e.job.Job.Tasks[e.job.Task].Home, min(highestTimestamp(t), now)-retention)
		}
	}
	e.job.WakeAfter(time.Duration(w.dueAt-now) * time.Millisecond)
}

// trim runs a round in which the timestamps below oldest have expired.
func (w *windowTrimmer) trim(t *shard.Topic, home record.ShardID, oldest int64) {
	expired := map[int]record.Offset{}
	for i, p := range t.Partitions {
		if p.Shard() != home {
			continue
		}
		if before := w.expired[i]; before > p.LogStartOffset() {
			p.DeleteRecords(shard.NoClient, before, func(record.Offset, error) {})
		}
		end := p.LastStable()
		switch kept, err := p.OffsetForTime(max(oldest, 0), end); {
		case err != nil:
		case kept.Offset < 0:
			expired[i] = end
		default:
			expired[i] = kept.Offset
		}
	}
	w.expired = expired
}

// highestTimestamp returns the highest timestamp in the partitions that can be read, or 0.
func highestTimestamp(t *shard.Topic) (highest int64) {
	for _, p := range t.Partitions {
		if latest, err := p.MaxTimestamp(p.LastStable()); err == nil {
			highest = max(highest, latest.Timestamp)
		}
	}
	return highest
}
