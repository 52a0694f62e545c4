package pgcdc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const (
	// groupRecords bounds the rows between two positions, and groupBytes the size of their records, which
	// wait in memory.
	groupRecords = 128
	groupBytes   = 128 << 10
)

// snapshot reads tables. It emits each row when the next one has come, because an event says whether
// it is the last of its table and of the snapshot.
type snapshot struct {
	*run
	// end is after the commits of all transactions that the snapshot shows.
	end LSN
	// held is the row that waits, of heldTable, which is nil before the first row.
	heldTable *reading
	held      []pgoutput.Cell
	heldBytes data.Arena
	// finished are the tables that are complete once the held row is emitted.
	finished []Table
	rows     int64
	// records counts the rows since the last position.
	records int
	shown   time.Duration
}

// reading is a table in a snapshot.
type reading struct {
	*table
	// selected has the columns that are read, and order those that they are sorted by. orderCells
	// are the positions of the latter among the table's columns.
	selected    []int
	order       []string
	orderCells  []int
	fingerprint uint64
	begun       bool
	// startsOver says that an interrupted snapshot cannot be continued, and hasMessages that a row has become a message.
	startsOver, hasMessages bool
}

// readTables takes a snapshot of tables. The stream waits meanwhile: otherwise a row of the snapshot
// could follow a newer change of that row.
func (r *run) readTables(ctx context.Context, tables []Table) error {
	if len(tables) == 0 {
		r.at.stopReading() // the interrupted table is no longer captured
		r.at.snapshotTime = 0
		return nil
	}
	r.show("starting a snapshot, which waits for the transactions that write to its tables")
	end, err := r.db.BeginSnapshot(ctx, tables)
	if err != nil {
		return err
	}
	r.task.Report(nil)
	r.at.history.snapshotEnd = end
	looksAhead := r.at.history.timeline.ID != 0 && end > r.at.lsn
	if looksAhead {
		if err := r.moveLandmark(ctx, end); err != nil {
			return err
		}
	}
	r.nanos = r.task.Now().UnixNano()
	r.at.snapshotTime = cmp.Or(r.at.snapshotTime, r.nanos/1e6)
	r.origin = origin{micros: r.nanos / 1e3, lsn: r.at.lsn, backdate: r.at.snapshotTime}
	s := &snapshot{run: r, end: end}
	readings := make([]*reading, len(tables))
	for i, t := range tables {
		if readings[i], err = s.prepare(ctx, t); err != nil {
			return err
		}
	}
	// An interrupted table comes first, or another table's key would replace its own in the position.
	if i := slices.IndexFunc(readings, func(t *reading) bool { return t.fingerprint == r.at.reading }); i > 0 {
		readings[0], readings[i] = readings[i], readings[0]
	}
	for _, t := range readings {
		if err := s.read(ctx, t); err != nil {
			return err
		}
	}
	if err := s.release(ctx, nil); err != nil {
		return err
	}
	if err := r.db.EndSnapshot(ctx); err != nil || !looksAhead {
		return err
	}
	_, err = r.freeSlot(ctx) // the server may not have noticed the end of that stream yet
	return err
}

func (s *snapshot) prepare(ctx context.Context, name Table) (*reading, error) {
	d, err := s.db.Describe(ctx, name.OID)
	if err != nil {
		return nil, err
	}
	t := &reading{}
	if t.table, err = s.openTable(ctx, name, &d); err != nil {
		return nil, err
	}
	for _, key := range [][]string{d.IdentityKey, d.PrimaryKey} {
		if cells := d.indexes(key); cells != nil {
			t.order, t.orderCells = key, cells
		}
	}
	for i, c := range t.columns {
		if c.mapping != nil || slices.Contains(t.orderCells, i) {
			t.selected = append(t.selected, i)
		}
	}
	t.fingerprint = fingerprint(name, t.order)
	t.startsOver = s.at.readingOID == t.OID && (t.order == nil || t.fingerprint != s.at.reading)
	return t, s.sawColumns(ctx, t.table, &d, d.Columns, t.fingerprint != s.at.reading)
}

func (s *snapshot) read(ctx context.Context, t *reading) error {
	var names, after []string
	for _, i := range t.selected {
		names = append(names, t.columns[i].name)
	}
	if t.fingerprint == s.at.reading && t.order != nil {
		after, t.begun = slices.Clone(s.at.after), true
	}
	s.showProgress(t)
	var heldErr error // the held row may be of the previous table, and its errors name that
	err := s.db.Read(ctx, t.Table, names, t.order, after, func(row [][]byte) error {
		heldErr = s.release(ctx, t)
		if heldErr != nil {
			return heldErr
		}
		s.heldBytes.Reset()
		s.heldTable, s.held = t, append(s.held[:0], make([]pgoutput.Cell, len(t.columns))...)
		for i, value := range row {
			if len(value) > 0 {
				value = s.heldBytes.Copy(value)
			}
			s.held[t.selected[i]].Text = value
		}
		return nil
	})
	if err != nil {
		return cmp.Or(heldErr, fmt.Errorf("take a snapshot of %q: %w", t.Table, err))
	}
	s.finished = append(s.finished, t.Table)
	return nil
}

// release emits the held row. next is the table of the row after it, or nil at the end.
func (s *snapshot) release(ctx context.Context, next *reading) error {
	t := s.heldTable
	if t != nil {
		s.arena.Reset()
		values, err := t.parse(s.held, nil, false, &s.arena)
		if err != nil {
			return err
		}
		s.origin.snapshot = data.String(s.marker(t, next))
		messages := s.messages
		if err := s.event(ctx, t.table, "r", nil, values); err != nil {
			return err
		}
		if s.messages != messages && !t.hasMessages {
			t.hasMessages = true
			s.routedRow(t)
		}
		t.begun = true
		s.rows++
		s.records++
	}
	if t != nil && t == next && s.records < groupRecords && s.task.Gathered() < groupBytes || t == nil && next != nil {
		return nil
	}
	s.at.finish(s.finished)
	s.finished, s.records = nil, 0
	s.at.stopReading()
	if t == next && t != nil {
		s.at.reading, s.at.readingOID = t.fingerprint, t.OID
		for _, i := range t.orderCells {
			s.at.after = append(s.at.after, string(s.held[i].Text))
		}
	}
	if next == nil {
		s.at.snapshotTime = 0
	}
	s.advance()
	if next != nil && s.task.Mono()-s.shown >= time.Second {
		s.showProgress(next)
	}
	for {
		if ready, err := s.task.Ready(ctx, time.Minute); ready || err != nil {
			s.nanos = s.task.Now().UnixNano()
			return err
		}
	}
}

// marker returns the field source.snapshot of the held row.
func (s *snapshot) marker(t, next *reading) string {
	switch {
	case next == nil:
		return "last"
	case s.rows == 0 && !t.begun:
		return "first"
	case next != t:
		return "last_in_data_collection"
	case !t.begun:
		return "first_in_data_collection"
	}
	return "true"
}

func (s *snapshot) showProgress(t *reading) {
	s.shown = s.task.Mono()
	s.show("snapshot of "+cmp.Or(t.PartitionName, t.String()), plugin.Fact{Name: "snapshot_rows", Number: s.rows})
}
