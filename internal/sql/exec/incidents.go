package exec

import (
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// Incident names evidence of a missing or wrong result. Unlike a Counter, its count can depend on the clock, on
// other queries, and on when tasks restart. The numbers are stored, so a new one is added at the end.
type Incident uint8

// The incidents.
const (
	LateInBurst        Incident = iota // a late row was among many: see bursts
	LateAheadOfClock                   // a row was late for a watermark that was ahead of the clock
	OutOfOrder                         // a row of a table's query came after a later result of its key: see orderWatch
	Overtaken                          // a subquery's row came after later rows of the stream were joined
	MissedPast                         // a join with a stream needed a past row that was no longer kept, or could not be corrected
	BeforeOldestRow                    // a stream's row preceded all that was read of its key, which compaction may explain
	TableGap                           // an offset of a joined table had no record
	MissedSession                      // a row that is PartlyLate is known to belong to a session that had closed
	BeforeCompaction                   // a stream's row is from a time of which compaction may have removed every trace: see lostPast
	SlightlyOutOfOrder                 // like OutOfOrder, but so little that it is ordinary for its stage
	MergedPast                         // a stream's row is from a time for which the writer of its table has merged changes: see mayLackMerged
	Placeholder                        // a table's record has a placeholder in place of a value that the query uses
	NullKeyRetracted                   // a table's row that a group had counted as NullKey was changed or deleted

	incidentCount
)

// Incidents holds a count for each Incident.
type Incidents [incidentCount]int64

// TakeIncidents returns the incidents since the last call. The owner adds them to the totals in the commit.
func (t *Task) TakeIncidents() (counts Incidents) {
	counts, t.c.incidents = t.c.incidents, Incidents{}
	return counts
}

// countLate counts a row of the operator's batch whose result is missing or wrong, because the watermark had passed it.
func (c *taskContext) countLate(what Counter, row int, watermark int64) {
	c.count(what)
	c.noteLate(row, watermark)
}

// noteLate is countLate without the counter.
func (c *taskContext) noteLate(row int, watermark int64) {
	c.incidents[LateInBurst] += c.bursts.note(row)
	if watermark > c.now+clockTolerance {
		c.incidents[LateAheadOfClock]++
	}
}

// LateRows returns how many rows a task of a stage has counted as late, wholly or partly, for a window or a join of
// streams. Other stages use the same counters for other events.
func LateRows(p *plan.Plan, stage int, counters *Counters, incidents *Incidents) int64 {
	switch s := p.Stages[stage]; {
	case s.Window() == nil && (s.Join == nil || s.Join.Kind != plan.StreamStream):
		return 0
	case s.Window() != nil && s.Window().Kind == format.Session: // PartlyLate counts every new session that is out of order
		return counters[Late] + incidents[MissedSession]
	case lacksCorrections(p, stage):
		return counters[Late]
	}
	return counters[Late] + counters[PartlyLate]
}
