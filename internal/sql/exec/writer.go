package exec

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// WriterMark is the committed mark of a task that writes a sink. The sink's readers take their time from it.
type WriterMark struct {
	// Time is the task's stream time in ms, and negative if it has none.
	Time int64
	Idle bool
	mark mark
}

// ReadWriterMark returns the mark in a position. If there is none, the mark promises nothing.
func ReadWriterMark(position []byte) WriterMark {
	r := codec.NewReader(position)
	version := r.Byte()
	var m mark
	m.read(&r)
	if version != positionVersion || r.Err() != nil {
		m = unheard()
	}
	return WriterMark{Time: m.time, Idle: m.idle, mark: m}
}

// Processed returns the offset below which the records of a source task have had their effects, or -1.
func (m *WriterMark) Processed(source TaskID) record.Offset { return m.mark.offset(source) }

// Highest returns the highest timestamp that a source task has passed on. It is negative if there is none.
func (m *WriterMark) Highest() int64 { return m.mark.progress }

// Blank reports whether the mark has neither a time nor a row's timestamp.
func (m *WriterMark) Blank() bool { return m.mark.time == noTime && m.mark.progress == noTime }

// SetTime combines the writers' marks as a receiver combines those of its senders. before has the marks from the
// start of the round. after has the later ones, in which only confirmed idleness is left. now is in Unix ms.
func (r *Round) SetTime(before, after []WriterMark, now int64) {
	highest, lowest := int64(noTime), int64(math.MaxInt64)
	for _, m := range before {
		highest = max(highest, m.Time)
	}
	r.Idle = true
	for _, m := range after {
		r.Idle = r.Idle && m.Idle
		if m.Idle {
			m.Time = idleTime(m.Time, now)
		}
		lowest = min(lowest, m.Time)
	}
	r.Time = min(highest, lowest)
}

// InFuture reports whether a timestamp is further ahead of now than a query with windows accepts.
func InFuture(time, now int64) bool { return time > now+maxClockLead.Milliseconds() }

// Delays reports whether a query keeps rows until its watermark has passed them: see delayer.
func Delays(p *plan.Plan) bool { return slices.ContainsFunc(p.Stages, StageDelays) }

// StageDelays is Delays for one stage.
func StageDelays(s *plan.Stage) bool {
	return s.Window() != nil && s.Steps[0].Aggregate.Final || s.Join != nil && s.Join.Deferred && (s.Join.LeftOuter || s.Join.RightOuter)
}

// AddDelay adds to a time in ms, which is not negative, the most by which a query's results lag behind its input.
func AddDelay(time int64, p *plan.Plan) int64 {
	for _, s := range p.Stages {
		switch {
		case !StageDelays(s):
		case s.Join != nil:
			time = addTime(addTime(time, max(s.Join.Before, s.Join.After)), s.Join.Grace)
		default:
			time = addTime(addTime(time, s.Window().Size), s.Window().Grace)
		}
	}
	return time
}

// HasIdleTimeout reports whether a query's watermark runs with the clock while its input is idle.
func HasIdleTimeout(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Stages, func(s *plan.Stage) bool { return idleTimeout(s) > 0 })
}

// WaitsForBarriers reports whether a query's rows wait for barriers, because it takes them in time order.
func WaitsForBarriers(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Stages, func(s *plan.Stage) bool {
		return s.InTimeOrder || s.Join != nil && (s.Join.Kind == plan.StreamStream || s.Join.Kind == plan.StreamTable)
	})
}

// UsesTime reports whether a query's results depend on its watermarks or its barriers.
func UsesTime(p *plan.Plan) bool { return p.HasWindows() || WaitsForBarriers(p) }

// noteResult moves the mark of a source task that has written a row straight to the sink.
func (c *taskContext) noteResult(time int64) {
	c.lastRowAt = c.now
	if time > c.mark.progress && len(c.stage.Inputs) == 0 && !InFuture(time, c.now) {
		c.mark.progress = time
		if !c.mark.chained {
			c.mark.time = time
		}
	}
}

// owesMark reports whether the sink's readers need a commit of the task's mark, even without rows.
func (t *Task) owesMark() bool {
	m := t.c.mark
	m.progress = t.committed.progress
	if s := t.inboxes; s != nil && s.clock.idleSince != Never && m.time-t.committed.time < longestClockSleep {
		m.time = t.committed.time // it runs with the clock
	}
	return !m.equal(&t.committed)
}
