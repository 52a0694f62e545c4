package sim

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const int8OID, textOID = 20, 25

// sourceColumns are the columns of every table.
var sourceColumns = []pgoutput.Column{
	{Name: "id", Type: int8OID, Modifier: -1, InIdentity: true},
	{Name: "version", Type: int8OID, Modifier: -1},
	{Name: "note", Type: textOID, Modifier: -1},
}

var errSlotTaken = plugin.Temporary(errors.New("another session has created or taken the slot"))

// sourceSession is a task's session with the sourceDatabase. It implements pgcdc.Database. The server has
// no timeout, so a session whose node has vanished holds the slot until it is evicted.
type sourceSession struct {
	db          *sourceDatabase
	p           *process
	application string

	// The server's side.
	pid   int
	ended bool
	// exported is the start of a slot that was just created, and view the LSN of the open snapshot.
	exported, view pgcdc.LSN
	// next indexes the log, and unsent has the rest of the transaction before it.
	next        int
	unsent      []pgoutput.Message
	described   []*sourceTable
	reported    pgcdc.LSN // by the last keepalive
	replyWanted bool

	// The client's side. fetch fills received, and waits at most the given time for news.
	received []pgoutput.Message
	fetch    func(wait time.Duration) error
}

func (p *process) openSourceSession(ctx context.Context, application string) (pgcdc.Database, error) {
	d := p.n.w.connect.source
	s := &sourceSession{db: d, p: p, application: application}
	return s, d.call(ctx, p, func() error {
		d.sessions++
		s.pid = d.sessions
		return nil
	})
}

// askSource runs a statement in a session, unless the server has ended the session.
func askSource[T any](ctx context.Context, s *sourceSession, statement func() (T, error)) (T, error) {
	var result T
	err := s.db.call(ctx, s.p, func() (err error) {
		if s.ended || s.pid <= s.db.lastLost {
			return errOutside
		}
		result, err = statement()
		return err
	})
	return result, err
}

// run is askSource for a statement without a result.
func (s *sourceSession) run(ctx context.Context, statement func() error) error {
	_, err := askSource(ctx, s, func() (struct{}, error) { return struct{}{}, statement() })
	return err
}

func (s *sourceSession) holdsSlot() bool { return s.db.slot != nil && s.db.slot.holder == s }

// Close implements pgcdc.Database. The server notices the end of only half of the processes.
func (s *sourceSession) Close() {
	if s.p.ended && s.db.rng.IntN(2) == 0 {
		return
	}
	s.db.send(s.p, func() {
		s.ended = true
		if s.holdsSlot() {
			s.db.freeSlot()
		}
	})
}

// Server implements pgcdc.Catalog.
func (s *sourceSession) Server(ctx context.Context) (pgcdc.Server, error) {
	return askSource(ctx, s, func() (pgcdc.Server, error) {
		return pgcdc.Server{Version: 150_000, System: 7, End: s.db.end, Logical: true, FreeSlots: 1, MayCreate: true}, nil
	})
}

// Publication implements pgcdc.Catalog.
func (s *sourceSession) Publication(ctx context.Context, _ bool) (pgcdc.Publication, error) {
	return askSource(ctx, s, func() (pgcdc.Publication, error) {
		p := pgcdc.Publication{Exists: s.db.publication, Ours: true, Owned: true}
		for _, t := range s.db.tables {
			p.Tables = append(p.Tables, t.Table)
		}
		return p, nil
	})
}

func (d *sourceDatabase) table(name pgcdc.Table) *sourceTable {
	return d.tables[slices.IndexFunc(d.tables, func(t *sourceTable) bool { return t.OID == name.OID })]
}

// Publish implements pgcdc.Catalog.
func (s *sourceSession) Publish(ctx context.Context, p pgcdc.Publication, tables []pgcdc.Table) error {
	d, tables := s.db, slices.Clone(tables)
	return s.run(ctx, func() error {
		if d.publication != p.Exists || slices.ContainsFunc(tables, func(t pgcdc.Table) bool { return d.table(t).Published }) {
			return plugin.Temporary(errors.New("the publication exists, or already has the table"))
		}
		for _, t := range tables {
			d.w.note("%s publishes %v", s.application, t)
			d.table(t).Published = true
		}
		d.publication = true
		return nil
	})
}

// SetIdentity implements pgcdc.Catalog. No connector has the setting, so the source has no reason to call it.
func (*sourceSession) SetIdentity(context.Context, pgcdc.Table, string) error {
	return errors.New("the source sets a replica identity unasked")
}

// Describe implements pgcdc.Catalog.
func (s *sourceSession) Describe(ctx context.Context, _ uint32) (pgcdc.Description, error) {
	return askSource(ctx, s, func() (pgcdc.Description, error) {
		d := pgcdc.Description{PrimaryKey: []string{"id"}}
		for _, c := range sourceColumns {
			d.Columns = append(d.Columns, pgcdc.Column{Column: c, NotNull: c.InIdentity})
		}
		return d, nil
	})
}

// Written implements pgcdc.Catalog. The server has no files.
func (*sourceSession) Written(context.Context, uint32) (bool, error) { return false, nil }

// Traces implements pgcdc.Catalog. The server is never upgraded.
func (*sourceSession) Traces(context.Context, []pgcdc.Table) (pgcdc.Traces, error) {
	return pgcdc.Traces{}, nil
}

// Type implements pgcdc.Catalog.
func (*sourceSession) Type(_ context.Context, oid uint32, _ int32) (*pgvalue.Type, error) {
	return columnType(oid), nil
}

func columnType(oid uint32) *pgvalue.Type {
	return &pgvalue.Type{Name: map[uint32]string{int8OID: "int8", textOID: "text"}[oid], Modifier: -1}
}

// Slot implements pgcdc.Slots.
func (s *sourceSession) Slot(ctx context.Context) (*pgcdc.Slot, error) {
	return askSource(ctx, s, func() (found *pgcdc.Slot, _ error) {
		if slot := s.db.slot; slot != nil {
			found = &pgcdc.Slot{Usable: true, Confirmed: slot.confirmed}
			if slot.holder != nil {
				found.Reader, found.Application = slot.holder.pid, slot.holder.application
			}
		}
		return found, nil
	})
}

// CreateSlot implements pgcdc.Slots.
func (s *sourceSession) CreateSlot(ctx context.Context) (pgcdc.LSN, error) {
	d := s.db
	err := s.run(ctx, func() error {
		if d.slot != nil {
			return errSlotTaken
		}
		d.slot = &replicationSlot{holder: s}
		return nil
	})
	if err == nil {
		err = s.afterWriters(ctx, func() {
			d.w.note("%s creates the slot at %v", s.application, d.end)
			s.exported, *d.slot = d.end, replicationSlot{start: d.end, confirmed: d.end, saved: d.end}
		})
	}
	return s.exported, err
}

// afterWriters runs a statement when the transactions have ended that are open at its start.
func (s *sourceSession) afterWriters(ctx context.Context, statement func()) error {
	writers, err := askSource(ctx, s, func() (int, error) { return s.db.transactions, nil })
	for waits := true; waits && err == nil; {
		tasks{s.p}.pause(ctx, 200*time.Millisecond)
		waits, err = askSource(ctx, s, func() (bool, error) {
			if slices.ContainsFunc(s.db.open[:], func(t *sourceTransaction) bool { return t != nil && int(t.xid) <= writers }) {
				return true, nil
			}
			statement()
			return false, nil
		})
	}
	return err
}

// Evict implements pgcdc.Slots.
func (s *sourceSession) Evict(ctx context.Context, slot *pgcdc.Slot) error {
	d, pid := s.db, slot.Reader
	return s.run(ctx, func() error {
		if d.slot != nil && d.slot.holder != nil && d.slot.holder.pid == pid {
			d.w.note("%s evicts %s", s.application, d.slot.holder.application)
			d.w.cover.Evicted++
			d.freeSlot()
		}
		return nil
	})
}

// BeginSnapshot implements pgcdc.Snapshots.
func (s *sourceSession) BeginSnapshot(ctx context.Context, _ []pgcdc.Table) (pgcdc.LSN, error) {
	s.view, s.exported = s.exported, 0
	if s.view != 0 {
		return s.view, s.run(ctx, func() error { return nil })
	}
	err := s.afterWriters(ctx, func() { s.view = s.db.end })
	return s.view, err
}

// Read implements pgcdc.Snapshots. It is slow, so that faults interrupt it.
func (s *sourceSession) Read(ctx context.Context, name pgcdc.Table, _, _, after []string, visit func(row [][]byte) error) error {
	t, first := s.db.table(name), 0
	if after != nil {
		last, err := strconv.Atoi(after[0])
		if err != nil {
			return err
		}
		first = last + 1
		s.db.w.cover.SnapshotsResumed++
	}
	s.db.w.note("%s reads %v from id %d, as of %v", s.application, name, first, s.view)
	for id := first; id < len(t.rows); id++ {
		if (id-first)%25 == 0 {
			tasks{s.p}.pause(ctx, upTo(s.db.rng, time.Second))
			if err := s.run(ctx, func() error { return nil }); err != nil {
				return err
			}
		}
		if row, exists := t.rowAt(id, s.view); exists {
			if err := visit(row.texts()); err != nil {
				return err
			}
		}
	}
	return nil
}

// texts returns the values of sourceColumns.
func (e rowEvent) texts() [][]byte {
	return [][]byte{[]byte(strconv.Itoa(e.ID)), []byte(strconv.Itoa(e.Version)), []byte(e.Note)}
}

// EndSnapshot implements pgcdc.Snapshots.
func (s *sourceSession) EndSnapshot(ctx context.Context) error {
	return s.run(ctx, func() error { return nil })
}

// Shown implements pgcdc.Snapshots. No SQL table is captured, so the source has no reason to call it.
func (*sourceSession) Shown(context.Context) (pgcdc.Shown, error) {
	return pgcdc.Shown{}, errors.New("the source takes a snapshot for a feed that was not declared")
}

// End implements pgcdc.Catalog. Nothing flushes the source, so it has no reason to call it.
func (*sourceSession) End(context.Context) (pgcdc.LSN, error) {
	return 0, errors.New("the source flushes without a request")
}

// Sample implements pgcdc.Snapshots. No table gets a new file, so the source has no reason to call it.
func (*sourceSession) Sample(context.Context, pgcdc.Table, uint32) (pgcdc.Sample, error) {
	return pgcdc.Sample{}, errors.New("the source samples a table that was not rewritten")
}

// Oldest implements pgcdc.Snapshots. No table is rewritten, so the source has no reason to call it.
func (*sourceSession) Oldest(context.Context, uint32, string) ([]byte, bool, error) {
	return nil, false, errors.New("the source looks for old rows in a table that was not rewritten")
}

// Lookup implements pgcdc.Snapshots. The application changes no key, so the source has no reason to call it.
func (*sourceSession) Lookup(context.Context, uint32, []string, []string, [][]byte) ([][]byte, error) {
	return nil, errors.New("the source looks up a row whose key has not changed")
}

// Start implements pgcdc.Stream. As in PostgreSQL, what the slot has confirmed is skipped without an error.
func (s *sourceSession) Start(ctx context.Context, from pgcdc.LSN) error {
	d := s.db
	s.fetch = func(wait time.Duration) (err error) {
		if len(s.unsent) == 0 && s.next == len(d.log) {
			tasks{s.p}.pause(ctx, upTo(d.rng, wait))
		}
		s.received, err = askSource(ctx, s, func() ([]pgoutput.Message, error) { return s.decode(), nil })
		return err
	}
	return s.run(ctx, func() error {
		if d.slot.holder != nil {
			return errSlotTaken
		}
		d.w.note("%s streams from %v, and the slot is at %v", s.application, from, d.slot.confirmed)
		d.slot.holder = s
		for s.next < len(d.log) && d.log[s.next].commit < max(from, d.slot.confirmed) {
			s.next++
		}
		return nil
	})
}

// decode returns the next messages of the stream. They may end within a transaction.
func (s *sourceSession) decode() (messages []pgoutput.Message) {
	d, limit := s.db, 1+s.db.rng.IntN([]int{8, 200}[s.db.rng.IntN(2)])
	for ; len(s.unsent) < limit && s.next < len(d.log); s.next++ {
		s.decodeTransaction(d.log[s.next])
	}
	if s.next == len(d.log) && (s.reported < d.end || s.replyWanted) {
		s.reported, s.replyWanted = d.end, false
		s.unsent = append(s.unsent, pgoutput.Message{Kind: pgoutput.Keepalive, LSN: d.end})
	}
	limit = min(limit, len(s.unsent))
	messages, s.unsent = s.unsent[:limit], s.unsent[limit:]
	return messages
}

func (s *sourceSession) decodeTransaction(t *sourceTransaction) {
	if !slices.ContainsFunc(t.changes, func(c *rowChange) bool { return c.published }) {
		return
	}
	s.unsent = append(s.unsent, pgoutput.Message{Kind: pgoutput.Begin, LSN: t.commit, Xid: t.xid, Time: s.db.w.clock.Now().UnixMicro()})
	for _, c := range t.changes {
		if !c.published {
			continue
		}
		if !slices.Contains(s.described, c.table) {
			s.described = append(s.described, c.table)
			s.unsent = append(s.unsent, pgoutput.Message{
				Kind:    pgoutput.Relation,
				Table:   c.table.OID,
				Schema:  c.table.Schema,
				Name:    c.table.Name,
				Columns: sourceColumns,
			})
		}
		s.unsent = append(s.unsent, c.message())
	}
	s.unsent = append(s.unsent, pgoutput.Message{Kind: pgoutput.Commit, LSN: t.end})
}

func (c *rowChange) message() pgoutput.Message {
	texts := c.texts()
	m := pgoutput.Message{
		Kind:  pgoutput.Insert,
		LSN:   c.lsn,
		Table: c.table.OID,
		New:   []pgoutput.Cell{{Text: texts[0]}, {Text: texts[1]}, {Text: texts[2]}},
	}
	switch c.Op {
	case "u":
		m.Kind = pgoutput.Update
		if c.Note == unchangedNote {
			m.New[2] = pgoutput.Cell{Unchanged: true}
		}
	case "d":
		m.Kind, m.Old, m.New = pgoutput.Delete, []pgoutput.Cell{m.New[0], {}, {}}, nil
	}
	return m
}

// Receive implements pgcdc.Stream.
func (s *sourceSession) Receive(wait time.Duration) (m *pgoutput.Message, _ error) {
	if len(s.received) == 0 && wait > 0 {
		if err := s.fetch(wait); err != nil {
			return nil, err
		}
	}
	if len(s.received) > 0 {
		m, s.received = &s.received[0], s.received[1:]
	}
	return m, nil
}

// Confirm implements pgcdc.Stream.
func (s *sourceSession) Confirm(upTo pgcdc.LSN, askReply bool) error {
	s.db.send(s.p, func() {
		if s.holdsSlot() {
			s.db.slot.confirmed, s.replyWanted = max(s.db.slot.confirmed, upTo), s.replyWanted || askReply
		}
	})
	return nil
}

// Stop implements pgcdc.Stream. The server has no timelines, so the source has no reason to look ahead in the stream.
func (*sourceSession) Stop() { panic("the source stops a stream within its session") }

// Interrupter does nothing, because no simulated source is flushed.
func (*sourceSession) Interrupter() func() { return func() {} }
