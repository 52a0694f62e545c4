package replica

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Point identifies the entries that a group has applied. A reader outside the group keeps one, to
// learn later whether the group still has those entries (ADR 58). Any member can answer that.
type Point struct {
	// Index and Term are those of the last entry, and Time is its stamp: log time without rewinds.
	Index record.Index
	Term  record.Term
	Time  record.LogTime
	// Anchor is the log time of the history's last mark that has one. A group that was restored repeats
	// indexes and terms, but not this time. It is 0 if the history lacks the start of that mark's term.
	Anchor record.LogTime
}

// Continuity says how a group's log relates to a Point.
type Continuity uint8

// The numbers are in messages between nodes and between clusters.
const (
	// Continued means that the log has all entries up to the point.
	Continued Continuity = iota
	// Forked means that the log has lost some of them. It may have others in their place.
	Forked
	// Forgotten means that the history does not reach back to the point.
	Forgotten
)

// Point returns the point after the last applied entry. Only the group's loop may call it.
func (g *Group) Point() Point { return g.history.point(g.Applied(), g.last.stamp) }

// Continues compares the log with an earlier Point of any member. Only the group's loop may call it,
// and only after a ReadIndex, because a member that lags looks like one that has lost entries.
func (g *Group) Continues(p Point) Continuity {
	if g.Applied() < p.Index || g.last.stamp < p.Time || g.samples.contradict(p) {
		return Forked
	}
	return g.history.continues(p)
}

// samples has the index and stamp of some recent entries, in ascending order. It shows a fork inside a term, which a
// history cannot: a leader that continues from a snapshot of its memory keeps its term, but repeats indexes at other times.
type samples []mark

// note records the entry that is being applied, if it is the first one for a while.
func (s *samples) note(i record.Index, stamp record.LogTime) {
	if n := len(*s); n > 0 && stamp-(*s)[n-1].time < sampleMs {
		return
	}
	if len(*s) >= maxSamples {
		*s = slices.Delete(*s, 0, 1)
	}
	*s = append(*s, mark{index: i, time: stamp})
}

// contradict reports whether p cannot belong to the same log, in which stamps never decrease.
func (s samples) contradict(p Point) bool {
	return slices.ContainsFunc(s, func(m mark) bool {
		return m.index <= p.Index && m.time > p.Time || m.index >= p.Index && m.time < p.Time
	})
}

func (h history) point(applied record.Index, now record.LogTime) Point {
	p := Point{Index: applied, Term: h[len(h)-1].term, Time: now}
	if m, first := h.lastTimed(); first {
		p.Anchor = m.time
	}
	return p
}

// continues is Group.Continues for a member that has applied the entry at p.Index.
func (h history) continues(p Point) Continuity {
	h = h.through(p.Index)
	if len(h) == 0 {
		return Forgotten
	}
	m, first := h.lastTimed()
	whole := h[0].index == 0
	switch {
	case h[len(h)-1].term != p.Term, m.time > p.Time:
		return Forked
	case p.Anchor != 0 && (first || whole) && m.time != p.Anchor:
		return Forked
	}
	return Continued
}

// lastTimed returns the last mark with a log time, or a zero one. first is set if its entry is known to
// be the first such entry of its term, so that all members have the same mark.
func (h history) lastTimed() (m mark, first bool) {
	for _, m := range slices.Backward(h) {
		if m.time != 0 {
			return m, m.term > h[0].term
		}
	}
	return mark{}, false
}
