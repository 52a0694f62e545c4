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
// A round asks for the query's watermark, and searches each partition for the first record whose window
// has not expired. It reads the window from the key, because a record's timestamp can be any column.
// The next round deletes the records before that one, so that consumers have time to read the results
// of a backfill. A round that fails is made up for by the next.
type windowTrimmer struct {
	// dueAt is the clock's time of the next round, in ms.
	dueAt int64
	// Windows that end before oldestEnd have expired.
	oldestEnd int64
	// expired holds, by partition, an offset below which all records have expired.
	expired map[int]record.Offset
	// unsearched lists the partitions that the round has yet to search.
	unsearched []int
}

// step starts a round if one is due, and continues its search.
func (w *windowTrimmer) step(e *environment, now int64) {
	t, sink := e.sink.topic, e.spec.Plan.Sink
	if t == nil || sink.Retention == 0 {
		return
	}
	if now >= w.dueAt {
		w.dueAt = now + min(max(sink.Retention, shortestTrimInterval.Milliseconds()), longestTrimInterval.Milliseconds())
		if DeletesWindows(t) {
			w.startRound(e, now)
		}
	}
	e.job.WakeAfter(time.Duration(w.dueAt-now) * time.Millisecond)
	if len(w.unsearched) == 0 {
		return
	}
	if !w.search(t.Partitions[w.unsearched[0]], &sink.KeyFormat) {
		w.unsearched = w.unsearched[1:]
	}
	e.job.Wake()
}

func (w *windowTrimmer) startRound(e *environment, now int64) {
	var own []int
	for i, p := range e.sink.topic.Partitions {
		if p.Shard() != e.job.Job.Tasks[e.job.Task].Home {
			continue
		}
		if own = append(own, i); w.expired[i] > p.LogStartOffset() {
			p.DeleteRecords(shard.NoClient, w.expired[i], func(record.Offset, error) {})
		}
	}
	if w.expired == nil {
		w.expired = map[int]record.Offset{}
	}
	e.askWatermark(func(watermark int64) {
		if watermark >= 0 { // a timestamp in the future must not expire the present
			w.oldestEnd, w.unsearched = min(watermark, now)-e.spec.Plan.Sink.Retention, own
		}
	})
}

// search moves a partition's offset in w.expired on by one read, and reports whether another is needed.
func (w *windowTrimmer) search(p *shard.Partition, keys *format.Spec) (more bool) {
	var result shard.Result
	defer result.Release()
	number, kept := int(p.Number()), record.Offset(math.MaxInt64)
	from, end := max(w.expired[number], p.LogStartOffset()), p.LastStable()
	next, err := p.Entries(&result, from, end, trimReadBytes, func(_ record.EntryID, r *record.Record) error {
		// The end of the last possible window overflows, and is then before its start.
		if _, start, windowEnd, err := keys.CutWindow(r.Key); err == nil && (windowEnd >= w.oldestEnd || windowEnd < start) {
			kept = r.Offset
			return record.SkipRest
		}
		return nil
	})
	if err != nil || next <= from {
		return false
	}
	w.expired[number] = min(kept, next, end)
	return next < min(kept, end)
}

// askWatermark passes done the lowest committed watermark of the tasks that have windows, because any
// of them may write to any partition. It does not call done if a request fails.
func (e *environment) askWatermark(done func(watermark int64)) {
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
				return
			}
			if watermarks = append(watermarks, exec.Watermark(a.Tasks[0].Position)); len(watermarks) == len(requests) {
				done(slices.Min(watermarks))
			}
		})
	}
}
