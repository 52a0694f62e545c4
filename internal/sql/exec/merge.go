package exec

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// merge orders the rows of a stage that merges by timestamp, a table's first on a tie.
//
// The earliest row at the front of an inbox waits for each empty inbox, until that sender has passed
// the row's timestamp, or has reached the barrier: the end offsets that the sources had after the row
// arrived. A sender that is stopped by a full inbox has passed every row in it, so the sender furthest
// behind always runs. The table of a stream-table join is usually not merged: see readAhead.
type merge struct {
	c   *taskContext
	all []*inbox
	// ordered are the inboxes that are merged: all, or with ahead those of the stream.
	ordered []*inbox
	// ahead is nil unless the stage reads a table ahead of a stream.
	ahead *readAhead
	// tableSide is the side that is a table, or -1.
	tableSide int
	// loading means that the stream waits for all that the table held at the query's start.
	loading bool
	// above lists, for each side, the stages whose rows reach it.
	above [][]int

	// barrier is in force, and requested waits for its end offsets if asking is set.
	barrier, requested barrier
	asking             bool
	// askedAt is the clock's time of the last request.
	askedAt int64
	// barriers counts the barriers that have come into force.
	barriers int
	// reached says for each inbox whether its mark is at the barrier.
	reached []bool
}

type barrier struct {
	ends []SourceOffset
	// arrived is each inbox's end offset before the request, and progress the highest timestamp known
	// then. The barrier stands in for a sender's progress only up to these.
	arrived  []record.Offset
	progress int64
}

func newMerge(c *taskContext, all []*inbox) *merge {
	m := &merge{c: c, all: all, ordered: all, tableSide: -1, reached: make([]bool, len(all))}
	m.barrier = barrier{arrived: make([]record.Offset, len(all)), progress: noTime}
	m.requested.arrived = make([]record.Offset, len(all))
	if j := c.stage.Join; j != nil && j.Kind == plan.StreamTable {
		m.tableSide, m.loading = 1, c.plan.Settings.TableFirst && !j.Current
	} else if latestOf(c.stage) != nil {
		m.tableSide, m.loading = 0, c.plan.Settings.TableFirst
	}
	for _, stage := range c.stage.Inputs {
		above := []int{stage}
		for i := 0; i < len(above); i++ {
			above = append(above, c.plan.Stages[above[i]].Inputs...)
		}
		m.above = append(m.above, above)
	}
	if inputs := c.stage.Inputs; ReadsAhead(c.plan, c.config.ID.Stage, inputs[len(inputs)-1]) {
		m.ordered = slices.DeleteFunc(slices.Clone(all), func(in *inbox) bool { return in.side == rightSide })
		m.ahead = &readAhead{
			merge:    m,
			covering: 1,
			tables:   slices.DeleteFunc(slices.Clone(all), func(in *inbox) bool { return in.side == leftSide }),
		}
	}
	return m
}

// merges reports whether a stage takes its rows in the order of their timestamps. A join with a stream does,
// and so do the stages that compute its table, because the join looks up the table's past rows. The plan names the others.
func merges(p *plan.Plan, stage int) bool {
	s := p.Stages[stage]
	switch {
	case s.InTimeOrder, s.Join != nil && (s.Join.Kind == plan.StreamStream || s.Join.Kind == plan.StreamTable):
		return true
	case latestOf(s) != nil:
		return feedsLookups(p, stage)
	}
	return sendsTable(s) && s.Window() == nil && !p.Settings.TableFirst && feedsLookups(p, stage)
}

// feedsLookups reports whether a stage's rows reach a stream-table join that goes by their timestamps.
func feedsLookups(p *plan.Plan, stage int) bool {
	for i, s := range p.Stages {
		if slices.Contains(s.Inputs, stage) {
			stage = i
			if s.Join != nil && s.Join.Kind == plan.StreamTable && !s.Join.Current {
				return true
			}
		}
	}
	return false
}

// pick returns the inbox whose row comes next, or nil. It asks for a barrier only if mayAsk is set.
func (m *merge) pick(mayAsk bool) *inbox {
	next, needsBarrier := m.choose()
	if next == nil && mayAsk && (needsBarrier || m.asking) && m.renew() {
		next, needsBarrier = m.choose()
		if needsBarrier && m.renew() { // the answer was to a request from before the row arrived
			next, _ = m.choose()
		}
	}
	return next
}

// choose returns the next inbox, or else whether the barrier is too old for the waiting row.
func (m *merge) choose() (next *inbox, needsBarrier bool) {
	if m.loading {
		next = m.chooseTable()
		if m.loading {
			return next, false
		}
	}
	next, needsBarrier = m.chooseEarliest()
	if m.ahead != nil {
		return m.ahead.chooseAhead(next, needsBarrier)
	}
	return next, needsBarrier
}

// covers reports whether the barrier is newer than the inbox's next row.
func (m *merge) covers(in *inbox) bool { return in.head().Offset < m.barrier.arrived[in.number] }

// chooseEarliest is choose for the inboxes that are merged.
func (m *merge) chooseEarliest() (next *inbox, needsBarrier bool) {
	var time int64
	for _, in := range m.ordered {
		if !in.hasRow() {
			continue
		}
		if t := in.headTime(); next == nil || t < time || t == time && in.side == m.tableSide && next.side != m.tableSide {
			next, time = in, t
		}
	}
	if next == nil {
		return nil, false
	}
	covered := m.covers(next)
	for _, in := range m.ordered {
		switch {
		case in.hasRow() || in.mark.done:
		case !in.empty():
			return nil, false
		case in.mark.progress > time:
		case in.mark.progress == time && (in.side != m.tableSide || next.side == m.tableSide):
		case !covered || !m.reached[in.number]:
			return nil, !covered
		}
	}
	return next, false
}

// chooseTable is choose while the table is loading, and ends that once all its senders say so.
//
// A barrier cannot decide this, because each task has its own. A task that has finished loading may
// stop the table's sender until the stream catches up, while one that has not stops the stream's.
func (m *merge) chooseTable() *inbox {
	loaded := true
	for _, in := range m.all {
		if in.side == m.tableSide && !in.mark.loaded && !in.mark.done {
			loaded = false
			if in.hasRow() {
				return in
			}
		}
	}
	m.loading = !loaded
	return nil
}

// renew asks for a new barrier unless a request is under way, and reports whether one has arrived.
func (m *merge) renew() bool {
	env := m.c.env
	if !m.asking {
		m.requested.progress = m.highest()
		for i, in := range m.all {
			m.requested.arrived[i] = in.HighWatermark()
		}
		m.asking, m.askedAt = true, m.c.now
		env.RequestEnds()
	}
	ends, ok := env.Ends()
	if !ok {
		return false
	}
	m.barrier, m.requested, m.asking = m.requested, m.barrier, false
	m.barrier.ends = ends
	m.barriers++
	for _, in := range m.all {
		m.marked(in)
	}
	return true
}

// await asks for barriers until m.barriers has reached a number, and reports whether it has.
func (m *merge) await(number int) bool {
	for m.barriers < number {
		if !m.renew() {
			return false
		}
	}
	return true
}

// retryAt returns when to look for the requested barrier again. A paused writer can delay it for days.
func (m *merge) retryAt() int64 {
	return m.c.now + min(max((m.c.now-m.askedAt)/2, retryInterval), sendersClockSleep)
}

// nextBarrier returns the value of m.barriers from which the barrier was requested after this call.
func (m *merge) nextBarrier() int {
	if m.asking {
		return m.barriers + 2
	}
	return m.barriers + 1
}

// highest returns the highest timestamp that any sender is known to have reached.
func (m *merge) highest() int64 {
	highest := int64(noTime)
	for _, in := range m.ordered {
		highest = max(highest, in.mark.progress)
		if in.hasRow() {
			highest = max(highest, in.headTime())
		}
	}
	return highest
}

// marked notes that an inbox has a new mark, or that there is a new barrier.
func (m *merge) marked(in *inbox) { m.reached[in.number] = m.hasReached(in, m.barrier.ends) }

// hasReached reports whether an inbox's mark is at some end offsets, which are nil if they are not known.
func (m *merge) hasReached(in *inbox, ends []SourceOffset) bool {
	fromSource := m.c.plan.Stages[in.sender.Stage].Source != nil
	return in.mark.done || ends != nil && !slices.ContainsFunc(ends, func(end SourceOffset) bool {
		matters := end.Task == in.sender || !fromSource && slices.Contains(m.above[in.side], end.Task.Stage)
		return matters && in.mark.offset(end.Task) < end.Offset
	})
}

// progress returns the timestamp up to which the join has merged its inboxes, for a join that follows
// this one. It moves on even if this task gets no rows, or that join would wait for it for ever.
func (m *merge) progress() int64 {
	lowest := m.lowest()
	if !m.loading && (m.asking || lowest >= m.barrier.progress && lowest < m.highest()) && m.renew() {
		lowest = m.lowest()
	}
	return lowest
}

func (m *merge) lowest() int64 {
	lowest := int64(math.MaxInt64)
	for _, in := range m.ordered {
		switch {
		case in.hasRow():
			lowest = min(lowest, in.headTime())
		case in.mark.done:
		case m.reached[in.number] && in.empty():
			lowest = min(lowest, max(in.mark.progress, m.barrier.progress))
		default:
			lowest = min(lowest, in.mark.progress)
		}
	}
	return min(lowest, m.highest())
}
