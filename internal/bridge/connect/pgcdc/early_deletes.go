package pgcdc

import (
	"context"
	"slices"
	"time"
)

// A row that is deleted from a new table before the connector publishes it is in neither the stream nor the table's
// snapshot. Only the server's statistics show that, and they lag. So the connector reads them again after the
// snapshot, and subtracts the deletes that the stream has had.

const (
	// statisticsLag is how long a delete can be missing from the statistics: an idle session reports after 10 s.
	statisticsLag = 15 * time.Second
	// maxDeleteWatch is how long the connector waits for a pause in a table's deletes, without which it cannot compare.
	maxDeleteWatch = 2 * time.Minute
)

const publishAtOnce = "to avoid that, add a table to the publication in the transaction that creates it"

// earlyDeletes is a table's part of the position for this comparison.
type earlyDeletes struct {
	// possible says that the table was written before it was published, and that the statistics may yet show a delete from then.
	possible bool
	// streamed counts the table's deletes in the stream meanwhile.
	streamed uint32
}

// noteEarlyWrites notes a loss if the statistics already show deletes in a table that has just been published.
// Otherwise it marks the entry for later readings, and for the snapshot, which notices that all rows are gone.
func (c *comparison) noteEarlyWrites(ctx context.Context, t Table, e *tracked) error {
	if c.at.choice != c.choice || !hasTable(c.added, t) || !c.mayBeNew(t) {
		return nil
	}
	writes, err := c.db.Writes(ctx, t.OID)
	if writes.Deleted > 0 {
		c.noteEarlyDeletes(t.String(), writes.Deleted)
		return err
	}
	e.early.possible = writes.HasPages && !slices.Contains(c.p.Omits, "d")
	if writes.HasPages && t.Created != 0 { // otherwise it may be an old table, whose rows went long ago
		e.marks |= filled
	}
	return err
}

func (r *run) noteEarlyDeletes(table string, count int64) {
	r.note("rows were deleted from the new table %q before it was published (about %d), and have no events: "+publishAtOnce, table, count)
}

// deleteWatch is what one session has seen of a table with earlyDeletes.possible. The times are monotonic.
type deleteWatch struct {
	begunAt time.Duration
	// streamed has been the value of earlyDeletes.streamed since quietSince.
	streamed   uint32
	quietSince time.Duration
	// writes was read from the statistics at readAt.
	writes Writes
	readAt time.Duration
}

// judge compares the last reading with the stream, which has passed it. missed is the number of deletes that the
// stream lacks, if that is positive. settled says that the reading had all deletes, so that no more can turn up.
func (w *deleteWatch) judge(streamed uint32, now time.Duration) (missed int64, settled bool) {
	if streamed != w.streamed {
		w.streamed, w.quietSince = streamed, now
	}
	return w.writes.Deleted - int64(streamed), w.readAt-w.quietSince >= statisticsLag
}

// watchDeletes judges the previous reading of each watched table's statistics, and takes the next one.
func (s *stream) watchDeletes(ctx context.Context) (err error) {
	now := s.task.Mono()
	for i := range s.at.tables {
		e := &s.at.tables[i]
		if !e.early.possible {
			continue
		}
		w := s.deleteWatches[e.oid]
		switch {
		case w == nil:
			w = &deleteWatch{begunAt: now, streamed: e.early.streamed, quietSince: now}
			s.deleteWatches[e.oid] = w
		case s.at.lsn < w.writes.End:
			continue
		case s.endsWatch(e, w, now):
			e.early = earlyDeletes{}
			delete(s.deleteWatches, e.oid)
			continue
		}
		w.readAt = now
		if w.writes, err = s.db.Writes(ctx, e.oid); err != nil {
			return err
		}
	}
	return nil
}

// endsWatch reports whether a table needs no further reading, and notes its loss if it has one.
func (r *run) endsWatch(e *tracked, w *deleteWatch, now time.Duration) bool {
	switch missed, settled := w.judge(e.early.streamed, now); {
	case missed > 0:
		r.noteEarlyDeletes(e.name, missed)
	case settled:
	case w.readAt-w.begunAt >= maxDeleteWatch:
		r.note("the new table %q was written before it was published, and has had deletes ever since, so rows may have been deleted "+
			"before that, without events: "+publishAtOnce, e.name)
	default:
		return false
	}
	return true
}

// sawDelete counts a delete of the stream.
func (s *stream) sawDelete(t *table) {
	if t.watchesDeletes {
		e := s.at.entry(t.Table)
		if t.watchesDeletes = e != nil && e.early.possible; t.watchesDeletes {
			e.early.streamed++
		}
	}
}
