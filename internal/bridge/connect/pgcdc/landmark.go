package pgcdc

import (
	"context"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
)

// A database that is rolled back to a snapshot of its disk or its machine keeps its timeline, and assigns LSNs again.
// Its slot goes back with it, and the log below the slot's position is still the one that the connector has read.
// A slot also goes back in a plain crash, so the connector reads the rest up to its own position again (ADR 76).
// A table's snapshot shows transactions that the stream has yet to reach, so it first takes the last of them as evidence.

// landmark describes the end of what the stream has had: from lsn up to position.lsn, it has had only the transaction
// that commits at lsn, or none if micros is 0. After a snapshot it can be ahead of the stream. The zero value says nothing.
type landmark struct {
	lsn LSN
	// micros is the time of the commit, which another transaction at that LSN would not have.
	micros int64
}

// reach takes the start of a transaction that events will show.
func (h *history) reach(begin *pgoutput.Message) {
	if begin.LSN >= h.landmark.lsn {
		h.landmark = landmark{begin.LSN, begin.Time}
	}
}

// moveLandmark reads the stream up to the end of a snapshot, and neither emits nor confirms anything.
func (r *run) moveLandmark(ctx context.Context, end LSN) error {
	r.show("reading the database's log up to the snapshot")
	reached := max(r.at.lsn, r.at.history.landmark.lsn)
	if err := r.db.Start(ctx, reached); err != nil {
		return err
	}
	defer r.db.Stop()
	for asked := r.task.Mono(); reached < end; {
		m, err := r.nextBoundary(&asked)
		if err != nil {
			return err
		}
		reached = max(reached, m.LSN)
		if m.Kind == pgoutput.Begin && m.LSN < end {
			r.at.history.reach(m)
		}
	}
	return nil
}

// nextBoundary returns the next Begin, Commit or Keepalive.
func (r *run) nextBoundary(asked *time.Duration) (*pgoutput.Message, error) {
	for {
		m, err := r.nextMessage(asked)
		if err != nil || m.Kind == pgoutput.Begin || m.Kind == pgoutput.Commit || m.Kind == pgoutput.Keepalive {
			return m, err
		}
	}
}

// nextMessage waits for a message, and confirms nothing. asked is the time of the last request for a reply.
func (r *run) nextMessage(asked *time.Duration) (*pgoutput.Message, error) {
	for {
		m, err := r.db.Receive(confirmEvery)
		if now := r.task.Mono(); err == nil && now-*asked >= confirmEvery {
			*asked, err = now, r.db.Confirm(0, true) // the reply says how far the server has read
		}
		if err != nil || m != nil {
			return m, err
		}
	}
}

// checkLandmark makes sure that the stream leads to the position as it did before. If that takes a look at the stream,
// it returns errNextSession, because a session can start only one.
func (r *run) checkLandmark(ctx context.Context) error {
	want := r.at.history.landmark
	if want.lsn == 0 {
		return nil
	}
	slot, err := r.freeSlot(ctx)
	if err != nil || slot == nil || r.slotProblem(slot) != "" {
		return err // openSlot reports the slot
	}
	if slot.Confirmed > want.lsn {
		want = landmark{lsn: slot.Confirmed}
	}
	if want.micros == 0 && want.lsn >= r.at.lsn {
		return nil
	}
	// Another publication has another stream. Its tables get a warning and a snapshot in any case.
	if p, err := r.db.Publication(ctx, r.viaRoot); err != nil || p.versionHash() != r.at.publication {
		return err
	}
	r.show("comparing the database's log with the position")
	found, unread, err := r.replay(ctx, want)
	switch {
	case err != nil:
		return err
	case !found:
		at := time.UnixMicro(want.micros).UTC().Format(time.RFC3339)
		err = r.rolledBack(fmt.Sprintf("its log lacks the transaction that was committed at %v on %s", want.lsn, at), 0)
	case unread != 0 && r.at.history.snapshotEnd > r.at.lsn:
		err = r.rolledBack(fmt.Sprintf("its log has changed at %v, before the end of a snapshot", unread), 0)
	case unread != 0: // only keepalives had moved the position beyond the rollback
		r.at.rewind(unread, r.serverEnd)
	}
	if err != nil {
		return err
	}
	r.advance()
	return errNextSession
}

// replay reads the stream from a landmark up to the position, and neither emits nor confirms anything. It reports
// whether the landmark's transaction is there. unread is the commit LSN of the first other transaction, or 0.
func (r *run) replay(ctx context.Context, want landmark) (found bool, unread LSN, _ error) {
	if err := r.db.Start(ctx, want.lsn); err != nil {
		return false, 0, err
	}
	found = want.micros == 0
	for reached, asked := want.lsn, r.task.Mono(); !found || reached < r.at.lsn; {
		switch m, err := r.nextBoundary(&asked); {
		case err != nil:
			return false, 0, err
		case m.Kind == pgoutput.Begin && !found:
			found = want == landmark{m.LSN, m.Time}
			if !found {
				return false, 0, nil
			}
		case m.Kind == pgoutput.Begin && m.LSN < r.at.lsn:
			return true, m.LSN, nil
		default:
			reached = max(reached, m.LSN)
			if !found && reached > want.lsn {
				return false, 0, nil
			}
		}
	}
	return true, 0, nil
}
