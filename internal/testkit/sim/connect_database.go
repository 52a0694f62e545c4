package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

const (
	// uncapturedTable is written like the others, but the source leaves it out.
	uncapturedTable = "scratch"
	// applicationPace is the time between two steps of the application.
	applicationPace = 120 * time.Millisecond
	// unchangedNote stands for a large value that an update has not sent.
	unchangedNote = pgvalue.DefaultPlaceholder
)

// rowEvent is a row, or a change of one, as the topics and the sinks have it. No two changes have the same
// version. A delete has only its ID and Op.
type rowEvent struct {
	ID      int    `json:"id"`
	Version int    `json:"version"`
	Note    string `json:"note"`
	// Op is c, u or d, or r for a row of a snapshot.
	Op string `json:"__op"`
}

// sourceDatabase behaves like PostgreSQL where it matters to change data capture. Transactions interleave,
// so in the order of their commits the LSNs of changes go backwards. The rows of a COPY share one LSN. A
// change is in the stream only if its table was published when it was written.
type sourceDatabase struct {
	*outsideSystem
	// end is the end of the WAL, and log has the committed transactions in order.
	end pgcdc.LSN
	log []*sourceTransaction
	// open has the transaction of each of the application's connections, or nil.
	open        [3]*sourceTransaction
	tables      []*sourceTable
	publication bool
	slot        *replicationSlot // nil until it is created
	// The counts give transactions, changes and sessions their numbers. A restart ends the sessions up to lastLost.
	transactions, versions, sessions, lastLost int
	// skippedTo is 0, or the LSN to which somebody else has advanced the slot from skippedFrom.
	skippedFrom, skippedTo pgcdc.LSN
}

type sourceTable struct {
	pgcdc.Table
	// rows has the changes of each id, oldest first. Those of an open transaction lock the row.
	rows [][]*rowChange
}

type rowChange struct {
	// rowEvent is the change as the stream has it, and note the row's value after it.
	rowEvent
	note      string
	table     *sourceTable
	by        *sourceTransaction
	lsn       pgcdc.LSN
	published bool
}

type sourceTransaction struct {
	xid     uint32
	changes []*rowChange
	// commit and end delimit the commit record. They are 0 while the transaction is open.
	commit, end pgcdc.LSN
}

type replicationSlot struct {
	// start is 0 while the slot is being created. A restart sets confirmed back to saved.
	start, confirmed, saved pgcdc.LSN
	holder                  *sourceSession // nil if the slot is free
}

func newSourceDatabase(w *world, rng *rand.Rand) *sourceDatabase {
	d := &sourceDatabase{outsideSystem: newOutsideSystem(w, rng, "the source database"), end: 1 << 24}
	d.createTable(uncapturedTable)
	d.createTable("t1")
	return d
}

// begin starts the application, which creates two more tables in the course of the run.
func (d *sourceDatabase) begin() {
	w := d.w
	at := func(delay time.Duration, f func()) {
		w.after(delay, func() {
			if !w.healed {
				f()
			}
		})
	}
	for i := 1; i <= 2; i++ {
		at(time.Duration(i)*w.o.Safety/3, func() { d.createTable(fmt.Sprint("t", i+1)) })
	}
	if d.hasFaults() {
		at(upTo(d.rng, w.o.Safety), d.restart)
	}
	skipAt := w.clock.Mono() + upTo(d.rng, w.o.Safety*2/3)
	w.every(applicationPace, func() {
		if w.healed {
			return
		}
		d.step()
		if d.skippedTo == 0 && w.clock.Mono() > skipAt {
			d.skipSlot()
		}
	})
}

// finish ends the application. Its last change is one that no connector receives.
func (d *sourceDatabase) finish() {
	for i, t := range d.open {
		d.open[i] = nil
		if t != nil {
			d.commit(t)
		}
	}
	d.load(d.tables[0], 1)
}

// createTable adds a table with enough rows for a snapshot to be interrupted between two of its positions.
func (d *sourceDatabase) createTable(name string) {
	d.w.note("the source database gets the table %s", name)
	t := &sourceTable{
		Table: pgcdc.Table{OID: uint32(20_000 + len(d.tables)), Schema: "public", Name: name, HasIdentity: true, Readable: true, Owned: true},
	}
	d.tables = append(d.tables, t)
	d.load(t, 140+d.rng.IntN(140))
}

// load copies rows into a table, in a transaction of its own.
func (d *sourceDatabase) load(table *sourceTable, rows int) {
	t := d.newTransaction()
	d.copyRows(t, table, rows)
	d.commit(t)
}

func (d *sourceDatabase) newTransaction() *sourceTransaction {
	d.transactions++
	return &sourceTransaction{xid: uint32(d.transactions)}
}

// step runs one statement on one of the application's connections.
func (d *sourceDatabase) step() {
	i, table := d.rng.IntN(len(d.open)), d.tables[d.rng.IntN(len(d.tables))]
	if d.open[i] == nil {
		d.open[i] = d.newTransaction()
	}
	switch t, chance := d.open[i], d.rng.IntN(1000); {
	case chance < 1:
		d.copyRows(t, table, 150) // more than the source takes between two positions
	case chance < 20:
		d.copyRows(t, table, 2+d.rng.IntN(10))
	case chance < 40:
		d.open[i] = nil
		t.rollBack()
	case chance < 300:
		d.open[i] = nil
		d.commit(t)
	default:
		d.write(t, table, d.rng.IntN([]int{8, len(table.rows)}[chance%2]), d.nextLSN())
	}
}

// nextLSN appends a record to the WAL, and returns its start.
func (d *sourceDatabase) nextLSN() pgcdc.LSN {
	start := d.end
	d.end += 64
	return start
}

func (d *sourceDatabase) copyRows(t *sourceTransaction, table *sourceTable, rows int) {
	lsn := d.nextLSN()
	for range rows {
		table.rows = append(table.rows, nil)
		d.write(t, table, len(table.rows)-1, lsn)
	}
}

// write inserts, updates or deletes a row, unless another transaction has locked it.
func (d *sourceDatabase) write(t *sourceTransaction, table *sourceTable, id int, lsn pgcdc.LSN) {
	d.versions++
	note := fmt.Sprint("n", d.versions)
	c := &rowChange{rowEvent: rowEvent{id, d.versions, note, "c"}, note: note, table: table, by: t, lsn: lsn, published: table.Published}
	if earlier := table.rows[id]; len(earlier) > 0 {
		switch last := earlier[len(earlier)-1]; {
		case last.by != t && last.by.commit == 0:
			return
		case last.Op == "d":
		case d.rng.IntN(5) == 0:
			c.rowEvent = rowEvent{ID: id, Op: "d"}
		case d.rng.IntN(3) == 0:
			c.Op, c.Note, c.note = "u", unchangedNote, last.note
		default:
			c.Op = "u"
		}
	}
	table.rows[id], t.changes = append(table.rows[id], c), append(t.changes, c)
}

func (d *sourceDatabase) commit(t *sourceTransaction) {
	t.commit = d.nextLSN()
	t.end, d.log = d.end, append(d.log, t)
	if d.slot != nil && d.rng.IntN(30) == 0 { // a checkpoint
		d.slot.saved = d.slot.confirmed
	}
}

func (t *sourceTransaction) rollBack() {
	for _, c := range t.changes {
		row := &c.table.rows[c.ID]
		*row = (*row)[:len(*row)-1]
	}
}

// rowAt returns a row as a snapshot shows it that has the commits before an LSN.
func (t *sourceTable) rowAt(id int, lsn pgcdc.LSN) (_ rowEvent, exists bool) {
	for _, c := range slices.Backward(t.rows[id]) {
		if c.by.commit != 0 && c.by.commit < lsn {
			return c.asRow(), c.Op != "d"
		}
	}
	return rowEvent{}, false
}

// asRow returns the row after a change, as a snapshot shows it.
func (c *rowChange) asRow() rowEvent { return rowEvent{c.ID, c.Version, c.note, "r"} }

// restart ends all sessions and transactions. The slot forgets what was confirmed since the last checkpoint.
func (d *sourceDatabase) restart() {
	d.w.note("the source database restarts")
	for i, t := range d.open {
		d.open[i] = nil
		if t != nil {
			t.rollBack()
		}
	}
	d.lastLost = d.sessions
	if d.slot != nil {
		d.slot.confirmed = d.slot.saved
		d.freeSlot()
	}
}

// freeSlot ends the session that holds the slot, if there is one. A slot that it was creating is dropped.
func (d *sourceDatabase) freeSlot() {
	if s := d.slot.holder; s != nil {
		s.ended, d.slot.holder = true, nil
	}
	if d.slot.start == 0 {
		d.slot = nil
	}
}

// skipSlot advances the slot past changes that nobody has received, if the source is streaming. The server
// would skip them without an error, so the source must fail.
func (d *sourceDatabase) skipSlot() {
	if !d.hasFaults() || d.slot == nil || d.slot.start == 0 || d.slot.holder == nil {
		return
	}
	d.freeSlot()
	d.load(d.tables[1], 3)
	d.skippedFrom, d.skippedTo = d.slot.confirmed, d.end
	d.slot.confirmed, d.slot.saved = d.end, d.end
	d.w.note("somebody advances the slot from %v to %v", d.skippedFrom, d.skippedTo)
}

// restoreSlot replaces the slot by a copy from before skipSlot, so that no change needs to be missing in the end.
func (d *sourceDatabase) restoreSlot() {
	if d.slot != nil && d.slot.confirmed == d.skippedTo {
		d.w.note("the operator restores the slot")
		d.w.cover.SlotsAhead++
		d.slot.confirmed, d.slot.saved = d.skippedFrom, d.skippedFrom
	}
}
