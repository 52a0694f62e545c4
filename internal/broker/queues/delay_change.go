package queues

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/schedule"
)

// shiftDelayed reschedules the records that are waiting for their queue's delay when new
// settings change that delay retroactively. Records that wait for a retry, or for longer than
// the old delay, are unaffected. It runs after the Tick of the log entry that carries the new
// settings, so q.now is the same on every replica.
func (q *shardQueues) shiftDelayed(set *lease.Set, to *lease.Settings) {
	if set == nil || !to.RetroactiveDelay {
		return
	}
	from := set.Settings().Delay
	if from == 0 || from == to.Delay {
		return
	}
	now := q.now + q.timeOffset
	delayed := q.schedule.Take(now+record.LogTime(from), func(e schedule.Entry) bool {
		return e.Partition == set.ID() && set.Attempts(e.Offset) == 0
	})
	for _, e := range delayed {
		if e.At += record.LogTime(to.Delay - from); e.At > now {
			q.schedule.Add(e)
		} else {
			q.releaseScheduled(e)
		}
	}
}
