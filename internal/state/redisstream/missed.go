package redisstream

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// CountMissed makes all groups of the shard count the entries that they miss from now on. In is unused,
// and the result is nil.
type CountMissed struct{ In }

// CountLosses includes CountMissed. From now on the groups also count the pending entries that a trim has taken, and
// no longer the unread entries that a client has deleted one by one. In is unused, and the result is nil.
type CountLosses struct{ In }

// Missed counts the offsets that the log start offset passed before a group read them. It lacks those
// that the group has not moved past yet: they lie between Position.Next and Log.RemovedEnd. See also CountLosses.
type Missed struct {
	Count int64
	// CountedTo is the offset below which nothing more is counted. At is when Count last rose.
	CountedTo record.Offset
	At        record.LogTime
}

// AppendTo implements Command.
func (x *CountMissed) AppendTo(dst []byte) []byte { return x.begin(dst, kindCountMissed) }

func (*CountMissed) apply(s *State, _ record.LogTime, _ Log) (any, error) {
	s.touch(pageKey{kind: pageCounting})
	s.counting = true
	return nil, nil
}

// AppendTo implements Command.
func (x *CountLosses) AppendTo(dst []byte) []byte { return x.begin(dst, kindCountLosses) }

func (*CountLosses) apply(s *State, _ record.LogTime, _ Log) (any, error) {
	s.touch(pageKey{kind: pageCounting})
	s.touch(pageKey{kind: pageCountingLosses})
	s.counting, s.countingLosses = true, true
	return nil, nil
}

// NeedsCountLosses reports whether the shard has groups, and has not applied CountLosses.
func (s *State) NeedsCountLosses() bool { return !s.countingLosses && len(s.groups) > 0 }

// Missed returns what the group has missed.
func (g *Group) Missed() Missed { return g.missed }

// Unread returns the offset from which the group has not read. A group that was set to an id at or
// after the last entry reads none of the present entries.
func (p Position) Unread(e *Ends) record.Offset {
	if p.ID.Compare(e.LastID) >= 0 {
		return max(p.Next, e.Start)
	}
	return p.Next
}

// pass counts the removed entries that the group skips by moving to an offset. It must precede the
// change of the position. e is the result of log.Ends.
func (g *Group) pass(now record.LogTime, log Log, e *Ends, to record.Offset) {
	if min(to, e.Start) <= g.position.Next || !g.state.counting {
		return
	}
	to = min(to, log.RemovedEnd())
	if n := int64(to - max(g.position.Unread(e), g.missed.CountedTo)); n > 0 {
		g.touchMissed()
		g.missed = Missed{g.missed.Count + n, to, now}
	}
}

// disregardRemoved follows the setting of a position: entries that were removed before do not count.
func (g *Group) disregardRemoved(e *Ends) {
	skipped := g.state.countingLosses && g.missed.CountedTo > e.Start // by skipDeleted, from the earlier position
	if g.state.counting && g.position.Next < e.Start || skipped {
		g.touchMissed()
		g.missed.CountedTo = e.Start
	}
}

// skipDeleted raises Missed.CountedTo past the deleted entries that the group would read next. The log start offset
// then cannot pass it without taking an entry that still existed. It must follow each deletion and each change of
// the position. was is the result of log.Ends before the command.
func (g *Group) skipDeleted(now record.LogTime, log Log, was *Ends) {
	if !g.state.countingLosses {
		return
	}
	e := log.Ends()
	if e.Deleted.Compare(g.position.ID) <= 0 {
		return
	}
	from := max(g.position.Next, g.missed.CountedTo, was.Start)
	if to := log.Skip(max(from, e.Start), 0); to > from {
		g.pass(now, log, was, was.Start)
		g.touchMissed()
		g.missed.CountedTo = to
	}
}

// Trimmed reports whether a trim or retention has removed a pending entry. It is false up to the highest id that a
// client has deleted, because the log does not remember which of those entries were deleted on purpose.
func (e *Ends) Trimmed(l *PendingEntry) bool {
	return l.Offset < e.Start && l.ID.Compare(e.Deleted) > 0
}

// countTrimmed counts a missing pending entry that a consumer has asked for again, and reports whether it did. The
// trim alone is no loss: the entry's consumer usually still has it, and will acknowledge it.
func (g *Group) countTrimmed(now record.LogTime, log Log, l *PendingEntry) bool {
	if !g.state.countingLosses || l.Offset < g.repeatedTo || !new(log.Ends()).Trimmed(l) {
		return false
	}
	g.touchMissed()
	g.missed.Count, g.missed.At = g.missed.Count+1, now
	return true
}

func (g *Group) touchMissed() { g.state.touch(pageKey{kind: pageMissed, group: g.number}) }

func (g *Group) appendMissed(dst []byte) []byte {
	m := &g.missed
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, m.Count), m.CountedTo), m.At)
	if g.repeatedTo > 0 {
		dst = codec.AppendVarint(dst, g.repeatedTo)
	}
	return dst
}

func (g *Group) readMissed(r *codec.Reader) {
	g.missed = Missed{r.Varint(0, math.MaxInt64), record.Offset(r.Varint(0, math.MaxInt64)), readTime(r)}
	if r.Len() > 0 {
		g.repeatedTo = record.Offset(r.Varint(1, math.MaxInt64))
	}
}
