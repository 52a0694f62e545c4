package exec

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// Compaction can remove a table's past rows without a trace in the rows that reach a join: a deleted key goes
// together with its tombstone, and a subquery's group lacks a key's earlier row. Only the source sees the gap in the
// offsets. It therefore tells the join, in its marks, before which times the table's past is in doubt.

// Compaction is what an Input knows of the records that compaction has removed before it read them.
type Compaction struct {
	// Below is 0 unless the input has met such a gap since the last call. The records that have replaced the
	// missing ones are then below this offset.
	Below record.Offset
	// TombstoneAge is the least time for which the topic keeps a tombstone, in ms.
	TombstoneAge int64
}

// lostPast holds the times, in ms since 1970, before which a table may have had rows that the query has not read.
type lostPast struct {
	// rows is for any key, and keys for those of which no record is left. keys <= rows, and 0 means never.
	rows, keys int64
}

func (l lostPast) max(o lostPast) lostPast { return lostPast{max(l.rows, o.rows), max(l.keys, o.keys)} }

// watchCompaction takes the gaps of the records that the source is about to process.
func (s *source) watchCompaction() {
	found := s.cursor.TakeCompaction()
	s.tombstoneAge, s.compactedBelow = found.TombstoneAge, max(s.compactedBelow, found.Below)
}

// noteCompacted moves the mark's lostPast over a batch's rows below s.compactedBelow, and over the next one, because
// a removed tombstone can be later than all the others.
func (s *source) noteCompacted(b *batch) {
	c := s.c
	for _, row := range b.rows {
		if s.compactedBelow == 0 {
			return
		}
		time := min(b.time[row], c.now) // a timestamp in the future must not put current records in doubt
		c.mark.lost = c.mark.lost.max(lostPast{rows: time, keys: min(time, c.now-s.tombstoneAge)})
		if c.records[row].Offset >= s.compactedBelow {
			s.compactedBelow = 0
		}
	}
}

// takeLostPast tells the join what its table's senders and writers have reported.
func (a *readAhead) takeLostPast() {
	if merged := a.c.config.Merged; merged != nil {
		a.join.merged = merged()
	}
	for _, in := range a.tables {
		a.join.lost = a.join.lost.max(in.mark.lost)
	}
}

// mayLackRow reports whether compaction can have changed the row that a key had at a time. current is its row, or nil.
func (o *lookupJoin) mayLackRow(key, current []byte, time int64) bool {
	if o.computed {
		return time < o.lost.rows
	}
	return time < o.lost.keys && current == nil && o.versions.latestOf(key) == 0
}

// computesRows reports whether a stage's rows are grouped, ranked or joined, by it or by a stage above it.
func computesRows(p *plan.Plan, stage int) bool {
	s := p.Stages[stage]
	return HasState(s) && latestOf(s) == nil || slices.ContainsFunc(s.Inputs, func(i int) bool { return computesRows(p, i) })
}
