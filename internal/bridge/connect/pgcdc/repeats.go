package pgcdc

import (
	"fmt"
	"slices"
)

// This file warns if a snapshot can have turned a row of an outbox into a second message. A repeated change
// event does no harm, but a message no longer says that it comes from a snapshot.

// isUnstreamed reports whether no event can have had the rows of a table that is not tracked.
func (c *comparison) isUnstreamed(t Table) bool {
	if slices.ContainsFunc(c.at.tables, func(e tracked) bool { return e.oid == t.OID || e.partition == t.OID }) {
		return false // it had another name, or was a partition
	}
	wasFilteredOut := c.at.system != 0 && c.at.choice != c.choice && !c.mayBeNew(t)
	return c.firstSlot || wasFilteredOut || hasTable(c.added, t)
}

func hasTable(tables []Table, t Table) bool {
	return slices.ContainsFunc(tables, func(other Table) bool { return other.OID == t.OID })
}

// routedRow takes the first row of a table that a snapshot has turned into a message.
func (s *snapshot) routedRow(t *reading) {
	switch e := s.at.entry(t.Table); {
	case s.firstSlot:
	case e.marks&unstreamed == 0 || t.startsOver:
		s.noteRepeats(t.Table)
	default: // only an insert that the stream has yet to deliver can repeat it
		e.marks |= routed
		s.at.routedBefore = s.end
	}
}

// routedInsert takes an insert that has become a message, and that a snapshot may have seen.
func (s *stream) routedInsert(t Table) {
	if e := s.at.entry(t); e != nil && e.marks&routed != 0 {
		e.marks &^= routed
		s.noteRepeats(t)
	}
}

func (r *run) noteRepeats(t Table) {
	r.noteOnce(fmt.Sprintf("rows of the outbox %q may have become messages twice, because a snapshot has read them: consumers can drop repeats by the header id", t))
}
