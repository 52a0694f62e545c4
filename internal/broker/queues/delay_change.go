package queues

import (
	"time"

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
		e.At += record.LogTime(to.Delay - from)
		if e.At > now {
			q.schedule.Add(e)
		} else {
			q.releaseScheduled(e)
		}
	}
}

// raisedDelay withholds the records that were already visible when the delay of their FIFO queue was raised. Only
// the records tell when they were appended, so the leader checks each one that is next to be delivered.
type raisedDelay struct {
	// below is the end of the records that may be affected, and until the monotonic time at which none is any more.
	below record.Offset
	until time.Duration
	// delay is the queue's delay in ms when the dispatcher last looked.
	delay int64
	// waiting is the latest result of countDelayedAgain.
	waiting int64
	// timerFor is the log time for which the latest timer was set.
	timerFor record.LogTime
}

// noteDelay follows the queue's settings. A new leader cannot know when the delay was last changed, and assumes
// that it has just been raised.
func (d *dispatcher) noteDelay(newLeader bool) {
	r, s := &d.raised, d.Set().Settings()
	if s.Grouped && s.Delay > r.delay && (s.RetroactiveDelay || !newLeader) {
		r.below, r.until = d.Set().Next(), d.q.clock.Mono()+time.Duration(min(s.Delay, lease.MaxTime))*time.Millisecond
	}
	r.delay = s.Delay
}

// delayedAgain reports whether a record has to wait for a raised delay. If so, a timer resumes the dispatcher.
func (d *dispatcher) delayedAgain(w lease.Want, f *bufferedRecord) bool {
	r := &d.raised
	if f.record.Offset >= r.below || w.Returned() || d.Set().Attempts(f.record.Offset) > 0 {
		return false
	}
	due := f.time + record.LogTime(r.delay)
	wait := min(time.Duration(due-d.q.logTime())*time.Millisecond, r.until-d.q.clock.Mono())
	if wait > 0 && r.timerFor != due {
		r.timerFor = due
		d.q.clock.AfterFunc(wait+time.Millisecond, func() {
			d.q.shard.Post(func() {
				r.timerFor = 0
				d.workNow()
			})
		})
	}
	return wait > 0
}

// countDelayedAgain returns the number of ready records that wait for a raised delay. While older records are
// deliverable it returns 0, because it reads only the next one.
func (d *dispatcher) countDelayedAgain() (n int64) {
	r := &d.raised
	if r.below <= d.Set().FirstUnsettled() || d.q.clock.Mono() >= r.until {
		return 0
	}
	for w, ok := d.Head(0); ok && w.From < r.below; w, ok = d.Head(0) {
		f, read := d.find(w)
		if read && f == nil {
			continue
		}
		if read && d.delayedAgain(w, f) {
			d.Set().EachReady(f.record.Offset, r.below, func(x lease.Range) bool {
				n += x.Len()
				return true
			})
		}
		break
	}
	return min(n, d.Ready())
}
