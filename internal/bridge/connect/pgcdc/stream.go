package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

const (
	// confirmEvery is how often the server hears from the task, also under back-pressure.
	confirmEvery = time.Second
	// idleEvery is how often the task commits a position without records, and looks for new tables.
	idleEvery = 10 * time.Second
	// silence is how long the server may leave requests for a reply unanswered before the status says so.
	silence = 3 * idleEvery
)

// stream turns the slot's messages into events.
type stream struct {
	*run
	// relations has the tables that the server has described, with nil for those that are filtered out.
	relations map[uint32]*table
	// sentColumns has the columns of all those tables.
	sentColumns map[uint32][]pgoutput.Column
	// described has the Relation messages since the last change.
	described []pgoutput.Message
	// commit is the commit LSN of the transaction that is being received, or 0. seen counts its changes,
	// and atLSN those with the LSN of the latest.
	commit      LSN
	seen, atLSN uint64
	// advanced is emitter.emitted as of the last position. mustAdvance asks for a position without records.
	advanced    int64
	mustAdvance bool
	// lag is the age of the latest commit when it was received.
	lag time.Duration
	// The times of the last confirmation, the last idle work and the last message.
	confirmed, idled, heard time.Duration
	silent, tablesDue       bool
	flush                   flush
}

func (r *run) stream(ctx context.Context) error {
	if err := r.db.Start(ctx, r.at.lsn); err != nil {
		return err
	}
	// Only now can nobody else move the slot.
	slot, err := r.db.Slot(ctx)
	if err != nil {
		return err
	}
	if err := r.checkSlot(slot); err != nil {
		return err
	}
	now := r.task.Mono()
	s := &stream{run: r, relations: map[uint32]*table{}, sentColumns: map[uint32][]pgoutput.Column{}, confirmed: now, idled: now, heard: now}
	r.task.OnFlush(r.db.Interrupter())
	r.task.Report(nil)
	s.showLag()
	for {
		ready, err := r.task.Ready(ctx, confirmEvery)
		if err == nil && ready {
			err = s.receiveGroup(ctx)
		} else {
			s.heard = r.task.Mono() // the server cannot be heard while nothing is read
		}
		if err == nil {
			err = s.tick(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// receiveGroup handles the messages that have arrived, or waits for one, and then advances the position.
func (s *stream) receiveGroup(ctx context.Context) error {
	for n, wait := 0, s.patience(); n < groupRecords && s.task.Gathered() < groupBytes; n, wait = n+1, 0 {
		m, err := s.db.Receive(wait)
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		if n == 0 {
			s.nanos, s.heard = s.task.Now().UnixNano(), s.task.Mono()
		}
		before, gathered := s.at, s.task.Gathered()
		if err := s.handle(ctx, m); err != nil {
			if gathered > 0 && s.task.Gathered() == gathered { // so that the connector stops exactly before a bad record
				s.at = before
				s.advance()
			}
			return err
		}
	}
	if s.emitted != s.advanced || s.mustAdvance {
		s.advanced, s.mustAdvance = s.emitted, false
		s.advance()
	}
	return nil
}

func (s *stream) handle(ctx context.Context, m *pgoutput.Message) error {
	switch m.Kind {
	case pgoutput.Keepalive:
		if s.commit == 0 && m.LSN > s.at.lsn {
			s.at.lsn = m.LSN
		}
		// A server that shuts down waits until its whole log is confirmed.
		s.mustAdvance = s.mustAdvance || m.ReplyWanted
	case pgoutput.Begin:
		s.commit, s.seen, s.atLSN = m.LSN, 0, 0
		s.at.history.reach(m)
		s.origin = origin{micros: m.Time, lastCommit: s.at.lastCommit, xid: data.Int(int64(m.Xid))}
	case pgoutput.Origin:
		s.name, s.nameLSN = data.String(m.Name), data.Int(int64(m.LSN))
	case pgoutput.Relation:
		s.described = append(s.described, *m)
	case pgoutput.Insert, pgoutput.Update, pgoutput.Delete, pgoutput.Truncate:
		return s.handleChange(ctx, m)
	case pgoutput.Commit:
		s.lag = time.Duration(s.nanos) - time.Duration(s.micros)*time.Microsecond
		s.lsn, s.repeating, s.commit = m.LSN, false, 0
		s.at.lsn, s.at.lastCommit = max(s.at.lsn, m.LSN), m.LSN
		if !fault.On(fault.PositionByChangeLSN) {
			s.at.open = openTransaction{}
		}
		if s.seen > 0 {
			return s.boundary(ctx, true)
		}
	}
	return nil
}

var errOutOfOrder = errors.New("the server has sent a change without its transaction or the description of its table")

func (s *stream) handleChange(ctx context.Context, m *pgoutput.Message) error {
	if s.commit == 0 {
		return errOutOfOrder
	}
	if err := s.takeRelations(ctx, m); err != nil {
		return err
	}
	if m.LSN != s.lsn {
		s.lsn, s.atLSN = m.LSN, 0
	}
	s.seen++
	s.atLSN++
	s.repeating = s.isDone()
	if !s.repeating {
		s.at.open = openTransaction{commit: s.commit, count: s.seen, xid: uint32(s.xid.Int()), change: s.lsn, atChange: s.atLSN}
	} else if !s.transactions {
		return nil
	}
	if s.seen == 1 {
		if err := s.boundary(ctx, false); err != nil {
			return err
		}
	}
	tables := m.Tables
	if m.Kind != pgoutput.Truncate {
		tables = []uint32{m.Table}
	}
	for _, oid := range tables {
		if m.Kind == pgoutput.Truncate {
			s.at.sawTruncate(oid, uint32(s.xid.Int()))
		}
		var err error
		switch t, described := s.relations[oid]; {
		case !described:
			err = errOutOfOrder
		case t == nil:
		case m.Kind == pgoutput.Truncate && s.skipsByDefault:
			s.noteOnce(fmt.Sprintf("%q was truncated, and its topic has no event for that: set skipped.operations to none, or to t if that is intended", t.Table))
		case m.Kind == pgoutput.Truncate:
			s.arena.Reset()
			err = s.event(ctx, t, "t", nil, nil)
		default:
			if m.Kind == pgoutput.Insert && !s.repeating && s.isSignalTable(t.Table) {
				s.signal(m.New)
			}
			if err := s.completeInsert(ctx, t, m); err != nil {
				return err
			}
			messages := s.messages
			err = s.change(ctx, t, m, s.db)
			if s.commit < s.at.routedBefore && s.messages != messages {
				s.routedInsert(t.Table)
			}
		}
		if err != nil {
			return err
		}
		s.feedChange(oid, m)
	}
	return nil
}

// isDone reports whether the position is at or after the current change. The server always sends a
// transaction from its start.
func (s *stream) isDone() bool {
	o := &s.at.open
	if fault.On(fault.PositionByChangeLSN) {
		return s.lsn <= o.change
	}
	if o.commit != 0 {
		return s.commit == o.commit && s.seen <= o.count
	}
	return int64(o.xid) == s.xid.Int() && (s.lsn < o.change || s.lsn == o.change && s.atLSN <= o.atChange)
}

// tick does the work that is due at certain times.
func (s *stream) tick(ctx context.Context) error {
	now := s.task.Mono()
	isIdleDue := now-s.idled >= idleEvery
	if isIdleDue {
		// Without this, changes to other tables and databases would pile up behind the slot.
		s.advance()
		s.showLag()
		s.idled, s.tablesDue, s.lag = now, true, 0
	}
	if s.warningsChanged {
		s.showLag()
	}
	if silent := now-s.heard >= silence; silent != s.silent {
		// Reconnecting would not help: a server that sorts a large transaction would start again.
		s.silent = silent
		if silent {
			s.task.Report(fmt.Errorf("the database has not answered for %v", silence))
		} else {
			s.task.Report(nil)
		}
	}
	if isIdleDue || now-s.confirmed >= confirmEvery {
		committed, err := readPosition(s.task.Committed())
		if fault.On(fault.ConfirmBeforeCommit) {
			committed = s.at
		}
		if err != nil {
			return err
		}
		s.confirmed = now
		if err := s.db.Confirm(committed.lsn, isIdleDue); err != nil {
			return err
		}
	}
	if err := s.tendFeeds(ctx); err != nil {
		return err
	}
	if envfault.On(envfault.FlushSkipsCatalog) && s.mayEndFlush() {
		s.task.Flushed(s.flush.number)
		s.flush.end = 0
	}
	// A session that ends within a large transaction has to receive all of it again.
	if s.commit == 0 && (s.tablesDue || s.mayEndFlush() || s.recheckAt != 0 && s.at.lsn >= s.recheckAt) {
		s.tablesDue = false
		return s.findTables(ctx)
	}
	return nil
}

func (s *stream) showLag() {
	s.show("streaming", plugin.Fact{Name: "lag_milliseconds", Number: max(s.lag, 0).Milliseconds()})
}

// findTables publishes the tables that have come to match the filters, and ends the session if a snapshot is due.
func (s *stream) findTables(ctx context.Context) error {
	p, captured, added, err := s.publish(ctx)
	if err != nil {
		return err
	}
	due, err := s.track(ctx, &p, captured, added, false)
	if err != nil {
		return err
	}
	dueFeeds, err := s.compareFeeds(ctx, &p)
	if err != nil {
		return err
	}
	s.advance()
	if len(due)+len(dueFeeds) > 0 {
		return errNextSession
	}
	if s.mayEndFlush() {
		s.task.Flushed(s.flush.number)
		s.flush.end = 0
	}
	return nil
}
