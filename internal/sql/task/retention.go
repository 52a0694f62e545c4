package task

import (
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
)

// DeletesWindows reports whether a topic's settings leave it to the query to delete expired windows.
func DeletesWindows(t *shard.Topic) bool {
	s := t.Settings
	return s.Compact && s.Delete && s.RetentionMs < 0
}

// windowTrimmer deletes the expired windows from the sink's partitions in a task's home shard: see
// plan.Sink.Retention. A topic's own retention goes by the clock, and would delete the results of old
// records at once.
//
// A round asks for the query's watermark, and deletes each partition's records up to the first that must
// be kept. A record is kept until its window has expired. The window is read from the key, because a
// record's timestamp can be any column. A record is also kept for one interval after it was written, so
// that consumers have time to read the results of a backfill.
//
// A round needs nothing from earlier ones, and a task starts with a round, so restarts postpone nothing.
type windowTrimmer struct {
	// dueAt is the clock's time of the next round, in ms.
	dueAt int64
	// A record can be deleted if its window ends before oldestEnd, and it was written before oldestWrite.
	oldestEnd   int64
	oldestWrite record.LogTime
	// unsearched lists the partitions that the round has yet to search. In the first of them, all records
	// below the offset expired can be deleted.
	unsearched []int
	expired    record.Offset
}

// step starts a round if one is due, and continues its search.
func (w *windowTrimmer) step(e *environment, now int64) {
	t, sink := e.sink.topic, e.spec.Plan.Sink
	if t == nil || sink.Retention == 0 {
		return
	}
	if now >= w.dueAt && len(w.unsearched) == 0 {
		interval := min(max(sink.Retention, shortestTrimInterval.Milliseconds()), longestTrimInterval.Milliseconds())
		w.dueAt = now + interval
		if DeletesWindows(t) {
			w.startRound(e, now, interval)
		}
	}
	if len(w.unsearched) == 0 {
		e.job.WakeAfter(time.Duration(w.dueAt-now) * time.Millisecond)
		return
	}
	p := t.Partitions[w.unsearched[0]]
	if log := p.Replica(); log == nil || !w.search(log, &sink.KeyFormat) {
		if log != nil && w.expired > log.LogStartOffset() { // the next round makes up for a failure
			p.DeleteRecords(shard.NoClient, w.expired, func(record.Offset, error) {})
		}
		w.unsearched, w.expired = w.unsearched[1:], 0
	}
	e.job.Wake()
}

// startRound lists the partitions to search once the watermark is known. If that fails, as it may while
// the cluster starts, the next round comes early.
func (w *windowTrimmer) startRound(e *environment, now, interval int64) {
	var own []int
	for i, p := range e.sink.topic.Partitions {
		if p.Shard() == e.job.Job.Tasks[e.job.Task].Home {
			own = append(own, i)
		}
	}
	e.askWatermark(func(watermark int64, err error) {
		if err != nil {
			w.dueAt = min(w.dueAt, now+shortestTrimInterval.Milliseconds())
		} else if watermark >= 0 { // a timestamp in the future must not expire the present
			w.oldestEnd, w.oldestWrite = min(watermark, now)-e.spec.Plan.Sink.Retention, record.LogTime(now-interval)
			w.unsearched, w.expired = own, 0
		}
	})
}

// search moves w.expired on by one read, and reports whether another is needed.
func (w *windowTrimmer) search(log *shard.Replica, keys *format.Spec) (more bool) {
	result := shard.Result{NoWait: true} // the worker also runs other tasks
	defer result.Release()
	kept := record.Offset(math.MaxInt64)
	from, end := max(w.expired, log.LogStartOffset()), log.LastStable()
	next, err := log.Entries(&result, from, end, trimReadBytes, func(id record.EntryID, r *record.Record) error {
		_, start, windowEnd, err := keys.CutWindow(r.Key)
		// The end of the last possible window overflows, and is then before its start.
		if id.Time >= w.oldestWrite || err == nil && (windowEnd >= w.oldestEnd || windowEnd < start) {
			kept = r.Offset
			return record.SkipRest
		}
		return nil
	})
	if err != nil || next <= from {
		return false
	}
	w.expired = min(kept, next, end)
	return next < min(kept, end)
}

// askWatermark passes done the lowest committed watermark of the tasks that have windows, because any
// of them may write to any partition. Otherwise it calls done for each request that fails.
func (e *environment) askWatermark(done func(watermark int64, err error)) {
	j := e.job.Job
	var watermarks []int64
	var requests []job.TaskStatuses
	for number := range j.Tasks {
		if t := &j.Tasks[number]; e.spec.Plan.Stages[IDOf(t).Stage].Window() != nil {
			requests = append(requests, job.TaskStatuses{Shard: t.Home, Job: j.ID, Tasks: []int32{int32(number)}})
		}
	}
	for _, request := range requests {
		e.job.Ask(request, func(a job.Answer, err error) {
			if err != nil {
				done(0, err)
				return
			}
			watermarks = append(watermarks, exec.Watermark(a.Tasks[0].Position))
			if len(watermarks) == len(requests) {
				done(slices.Min(watermarks), nil)
			}
		})
	}
}
