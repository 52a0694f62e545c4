package redisstream

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// CountMissed makes all groups of the shard count the entries that they miss from now on. In is unused,
// and the result is nil.
type CountMissed struct{ In }

// Missed counts the offsets that the log start offset passed before a group read them. It lacks those
// that the group has not moved past yet: they lie between Position.Next and Log.RemovedEnd.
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

// NeedsCountMissed reports whether the shard has groups, and has not applied CountMissed.
func (s *State) NeedsCountMissed() bool { return !s.counting && len(s.groups) > 0 }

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
	if g.state.counting && g.position.Next < e.Start {
		g.touchMissed()
		g.missed.CountedTo = e.Start
	}
}

func (g *Group) touchMissed() { g.state.touch(pageKey{kind: pageMissed, group: g.number}) }

func (m *Missed) appendTo(dst []byte) []byte {
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, m.Count), m.CountedTo), m.At)
}

func readMissed(r *codec.Reader) Missed {
	return Missed{r.Varint(0, math.MaxInt64), record.Offset(r.Varint(0, math.MaxInt64)), readTime(r)}
}
