package exec

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// A table's partition may be in any order of time, so no timestamp proves that all changes up to a stream's
// row have been read. A join of a stream with a table therefore reads the table ahead of the stream: a
// stream's row waits until the table has reached a barrier from after the row's arrival. The join keeps
// the replaced rows until the stream has caught up.
//
// The join takes the table's rows whenever it cannot take the stream's, even while its own receivers are
// behind. So it never stops the table's senders, and every barrier is reached.

// ReadsAhead reports whether a stage reads the rows of one of its input stages even while a target is
// behind: see Env.HasRoom.
func ReadsAhead(p *plan.Plan, stage, input int) bool {
	s := p.Stages[stage]
	return s.Join != nil && s.Join.Kind == plan.StreamTable && (s.Join.Current || !p.Settings.TableFirst) && input == s.Inputs[rightSide]
}

// readAhead is the part of a merge that reads a table ahead of a stream.
type readAhead struct {
	*merge
	tables []*inbox
	join   *lookupJoin
	// draining means that the task has no room for results.
	draining bool
	// covering is the value of merge.barriers from which the barrier is newer than all rows taken from the table.
	covering int

	// If chasing is set, goal is what the join had read at some moment. The stream has caught up with that once
	// it reaches goalEnds, the offsets of the first barrier seen from the number goalBarrier on.
	chasing     bool
	goal        tablePosition
	goalBarrier int
	goalEnds    []SourceOffset
}

// chooseAhead is merge.choose. next is the stream's inbox whose row comes next, or nil.
func (a *readAhead) chooseAhead(next *inbox, needsBarrier bool) (*inbox, bool) {
	waiting := slices.ContainsFunc(a.ordered, (*inbox).hasRow)
	switch {
	case a.draining:
	case needsBarrier || next != nil && !a.covers(next):
		return nil, true
	case next != nil && !slices.ContainsFunc(a.tables, a.isBehind):
		return next, false
	}
	for _, in := range a.tables {
		switch {
		case !in.hasRow():
		case a.covers(in) || a.join.Current: // such a join keeps no replaced rows
			return in, false
		case waiting || a.draining: // a new barrier for each row of a busy table would starve the stream
			a.covering = a.nextBarrier()
			return in, false
		default:
			needsBarrier = true
		}
	}
	return nil, needsBarrier
}

// isBehind reports whether a table's sender has yet to reach the barrier. Over history it must have
// ended, because some steps emit their rows only then.
func (a *readAhead) isBehind(in *inbox) bool {
	return !in.mark.done && (a.c.bounded() || !a.reached[in.number])
}

// streamHasReached reports whether the join has processed the stream up to some end offsets.
func (a *readAhead) streamHasReached(ends []SourceOffset) bool {
	return !slices.ContainsFunc(a.ordered, func(in *inbox) bool { return !a.hasReached(in, ends) })
}

// follow tells the join how far the stream has come, and reports whether the join's position has changed.
func (a *readAhead) follow() (changed bool) {
	o := a.join
	o.streamTime = a.lowest()
	o.chained = slices.ContainsFunc(a.ordered, func(in *inbox) bool { return in.mark.chained })
	if o.chained {
		o.streamTime = o.watermark // older rows may follow
	}
	o.caughtUp = a.barriers >= a.covering && !slices.ContainsFunc(a.ordered, func(in *inbox) bool { return !a.reached[in.number] })
	if o.caughtUp {
		a.chasing = false
		return o.pass(o.position())
	}
	if !a.chasing {
		a.chasing, a.goal, a.goalBarrier, a.goalEnds = true, o.position(), a.covering, nil
	}
	if a.goalEnds == nil && a.barriers >= a.goalBarrier {
		a.goalEnds = a.barrier.ends
	}
	a.chasing = !a.streamHasReached(a.goalEnds)
	return !a.chasing && o.pass(a.goal)
}

// rest is follow for a task that has run out of rows. It asks for the barrier that no row may ask for.
func (a *readAhead) rest() (changed bool) {
	if !a.join.Current && a.barriers < a.covering && a.join.passed != a.join.position() && !slices.ContainsFunc(a.ordered, (*inbox).hasRow) {
		a.renew()
	}
	return a.follow()
}

// drain takes one batch of the table's rows while a target is behind.
func (s *inboxes) drain() error {
	a := s.merge.ahead
	defer s.release()
	if err := s.poll(); err != nil {
		return err
	}
	a.draining = true
	_, err := s.deliver()
	a.draining = false
	return err
}

// canDrain reports whether drain may be called.
func (s *inboxes) canDrain() bool {
	return s != nil && s.merge != nil && s.merge.ahead != nil && s.c.env.HasRoom()
}
