package pgcdc

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// A standby that is promoted, and a database that is restored to a point in time, begin a new timeline and assign
// the LSNs after that point again. So an LSN means something only together with its timeline (ADR 76).

// Timeline is a part of a database's log. Two standbys can be promoted to the same ID, but hardly at the same Start.
type Timeline struct {
	ID uint32
	// Start is 0 for the first timeline, and if the server has no history file.
	Start LSN
}

func (t Timeline) is(other Timeline) bool {
	return t.ID == other.ID && (t.Start == other.Start || min(t.Start, other.Start) == 0)
}

// history is the evidence in a position. It is zero in that of a release before 1.0.0, and after a user has set the offset.
type history struct {
	timeline Timeline
	// snapshotEnd is after the commits of all transactions that a snapshot has shown.
	snapshotEnd LSN
	landmark    landmark
}

// append adds nothing for the zero timeline.
func (h *history) append(dst []byte) []byte {
	if h.timeline.ID == 0 {
		return dst
	}
	for _, n := range [...]uint64{
		uint64(h.timeline.ID), uint64(h.timeline.Start), uint64(h.snapshotEnd), uint64(h.landmark.lsn), uint64(h.landmark.micros),
	} {
		dst = codec.AppendUvarint(dst, n)
	}
	return dst
}

func readHistory(r *codec.Reader) (h history) {
	if r.Len() > 0 {
		h.timeline.ID = uint32(r.Uvarint(math.MaxUint32))
		h.timeline.Start, h.snapshotEnd = LSN(r.Uvarint(math.MaxUint64)), LSN(r.Uvarint(math.MaxUint64))
		h.landmark = landmark{LSN(r.Uvarint(math.MaxUint64)), int64(r.Uvarint(math.MaxUint64))}
	}
	return h
}

// timelines returns the timelines that have led to the current one, and then that.
func (s *session) timelines(ctx context.Context, current string) ([]Timeline, error) {
	const undefinedFile = "58P01"
	file := ""
	if current != "1" { // which has no history file
		r, err := s.replication.Command(ctx, "TIMELINE_HISTORY "+current, 2)
		if err == nil {
			file = r[1]
		} else if postgres.Code(err) != undefinedFile { // a server runs without the file
			return nil, fmt.Errorf("read the history of timeline %s: %w", current, err)
		}
	}
	return parseTimelines(file + "\n" + current + " 0/0")
}

// parseTimelines reads a history file, each line of which has a timeline, the LSN at which it ended, and a remark.
func parseTimelines(file string) (all []Timeline, _ error) {
	var start LSN
	for line := range strings.Lines(file) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0][0] == '#' {
			continue
		}
		id, err := strconv.ParseUint(fields[0], 10, 32)
		if err != nil || len(fields) < 2 {
			return nil, fmt.Errorf("the database's timeline history has the malformed line %q", line)
		}
		all, start = append(all, Timeline{uint32(id), start}), pgoutput.ParseLSN(fields[1])
	}
	return all, nil
}

// sharedEnd returns the LSN up to which the server's log is the one that the position follows, or 0 if that is
// unknown. intact says that this includes all that has been emitted.
func (p *position) sharedEnd(s *Server) (end LSN, intact bool) {
	emitted := p.lastCommit
	if p.open.commit != 0 {
		emitted = max(emitted, p.open.commit+1)
	}
	last := len(s.Timelines) - 1
	if own := p.history.timeline; own.ID == 0 || last < 0 || own.is(s.Timelines[last]) {
		if max(p.lsn, emitted, p.history.landmark.lsn) > s.End { // the log has gone back, and may have grown again since
			return 0, false
		}
		return s.End, true
	}
	for i, t := range s.Timelines[:last] {
		if t.is(p.history.timeline) {
			end = s.Timelines[i+1].Start
			return end, max(emitted, p.history.snapshotEnd) <= end
		}
	}
	return 0, false
}

// checkHistory makes sure that the database still has all that was emitted, and moves the position to the server's
// timeline. After a rollback it fails, unless the user has allowed a new snapshot.
func (r *run) checkHistory(s *Server) error {
	r.serverEnd = s.End
	if end, intact := r.at.sharedEnd(s); !intact {
		detail := fmt.Sprintf("the connector is at %v, which is not in the database's log", max(r.at.lsn, r.at.history.landmark.lsn))
		if end != 0 {
			detail = fmt.Sprintf("it left timeline %d at %v, and the connector has read beyond that", r.at.history.timeline.ID, end)
		}
		if err := r.rolledBack(detail, end); err != nil {
			return err
		}
	} else if r.at.lsn > end { // even without changes, keepalives move the position beyond a standby
		r.at.rewind(end, s.End)
	}
	r.noteTimeline(s)
	return nil
}

func (r *run) noteTimeline(s *Server) {
	if len(s.Timelines) > 0 {
		r.at.history.timeline = s.Timelines[len(s.Timelines)-1]
	}
}

// rolledBack fails because the database has lost changes that were emitted, or prepares a snapshot of all tables if
// the user has allowed that. The logs agree up to end, which is 0 if that is unknown.
func (r *run) rolledBack(detail string, end LSN) error {
	cause := "the topics hold changes that the database has lost, as after a restore or the promotion of a standby that was behind: " + detail
	if !r.mayRecover() {
		return fmt.Errorf("%s. To take a new snapshot, which does not remove the lost rows, run %s", cause, plugin.AcceptCommand)
	}
	r.note("%s; all tables get a new snapshot, but the lost rows are not removed", cause)
	r.at.open = openTransaction{}
	r.at.readAllAgain()
	r.at.rewind(end, r.serverEnd)
	return nil
}

// rewind makes the stream continue at an LSN, or with 0 where the slot is. Nothing waits any longer for an LSN
// beyond the end of the server's log.
func (p *position) rewind(to, serverEnd LSN) {
	p.lsn, p.lastCommit, p.history.snapshotEnd = min(p.lsn, to), min(p.lastCommit, to), min(p.history.snapshotEnd, to)
	if p.history.landmark.lsn >= to {
		p.history.landmark = landmark{}
	}
	p.routedBefore = min(p.routedBefore, serverEnd)
	for i := range p.tables {
		e := &p.tables[i]
		e.since, e.rekeyedBefore = min(e.since, serverEnd), min(e.rekeyedBefore, serverEnd)
	}
}

// mayRecover reports whether the run may take a new snapshot because the database or the slot lacks changes.
func (r *run) mayRecover() bool { return r.recovers || r.task.AcceptsRollback() }

// checkSlotInLog refuses a slot that was copied from a primary whose last changes the server lacks. Streaming from
// it would skip the changes that get those LSNs. The error is temporary: an earlier reader may just have moved the slot.
func (r *run) checkSlotInLog(slot *Slot) error {
	if slot == nil || slot.Confirmed <= r.serverEnd {
		return nil
	}
	return plugin.Temporary(fmt.Errorf("the slot %q is at %v, beyond the end of the database's log: run SELECT pg_drop_replication_slot('%[1]s'), and then %[3]s",
		r.slot, slot.Confirmed, plugin.AcceptCommand))
}

// failoverFacts warns of a slot that can get ahead of the standbys that copy it.
func (c *connector) failoverFacts(slot *Slot) []plugin.Fact {
	if !slot.Unguarded {
		return nil
	}
	return []plugin.Fact{{
		Name: "failover",
		Text: "unsafe",
		Warning: fmt.Sprintf("the slot %q can get ahead of the database's standbys, so a failover "+
			"may lose changes that the topics already hold: name the standbys' slots in PostgreSQL's synchronized_standby_slots", c.slot),
	}}
}
