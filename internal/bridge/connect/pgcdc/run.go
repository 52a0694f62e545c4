package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// run is a task during one session with the database.
type run struct {
	emitter
	db Database
	// at follows the records that have been emitted.
	at      position
	encoded []byte
	// warning says which tables match the filters and cannot be captured.
	warning string
	// omissions is the result of findOmissions.
	omissions plugin.Fact
	// lossy has the warnings of lossyColumns for each table, and nulls counts the values that were written as null.
	lossy map[string]string
	nulls int64
	// warningsChanged says that the status is out of date.
	warningsChanged bool
	// rewrites has the new files that are not yet explained. recheckAt is 0, or the LSN at which the stream lets
	// one of them be judged or a snapshot start.
	rewrites  map[identity]rewrite
	recheckAt LSN
	// firstSlot says that this session has created the slot of a connector without a position. Its snapshot
	// then ends exactly where the stream starts.
	firstSlot bool
	// serverEnd is the end of the database's log at the start of the session.
	serverEnd LSN
	feeder
}

// errNextSession ends a session whose stream has started, so that the next one can take a snapshot or start another stream.
var errNextSession = errors.New("the connector needs a new session")

const startOver = "stop the connector, delete its offsets and resume it, which takes a new snapshot without the deletes in the gap"

// afterSlotGap is the advice for a slot that is missing or ahead.
const afterSlotGap = "run " + plugin.AcceptCommand + " or set snapshot.mode=when_needed for a new snapshot, which does not recover the deletes in the gap"

// RunSource implements plugin.Source.
func (c *connector) RunSource(ctx context.Context, task plugin.SourceTask) error {
	for previous := (*run)(nil); ; {
		r := &run{emitter: emitter{connector: c, task: task}, lossy: map[string]string{}}
		if err := r.session(ctx, previous); !errors.Is(err, errNextSession) {
			return err
		}
		if err := task.Commit(ctx); err != nil {
			return err
		}
		previous = r
	}
}

// session runs until an error. previous is the session that it directly follows, or nil.
func (r *run) session(ctx context.Context, previous *run) (err error) {
	c, task := r.connector, r.task
	if r.at, err = readPosition(task.Committed()); err != nil {
		return err
	}
	if previous != nil {
		r.at.feeds = previous.at.feeds // some are not stored yet
	}
	r.at.losses.acknowledge(c.acknowledged)
	defer func() {
		if plugin.IsTemporary(err) {
			r.show("waiting to try again")
		}
	}()
	if r.db, err = c.open(ctx, ownerOf(task.ID()).String()); err != nil {
		return err
	}
	defer r.db.Close()
	server, err := r.db.Server(ctx)
	if err != nil {
		return err
	}
	if err := r.checkServer(ctx, server); err != nil {
		return err
	}
	if previous == nil {
		if err := r.checkLandmark(ctx); err != nil {
			return err
		}
	}
	// The publication must be older than the slot: the server decodes a change with the catalog of its time.
	p, captured, added, err := r.publish(ctx)
	if err != nil {
		return err
	}
	takenOver := !r.at.isBlank() && r.at.system == 0
	if err := r.openSlot(ctx); err != nil {
		return err
	}
	due, err := r.track(ctx, &p, captured, added, takenOver)
	if err != nil {
		return err
	}
	dueFeeds, err := r.compareFeeds(ctx, &p)
	if err != nil {
		return err
	}
	r.at.system = server.System
	r.advance()
	// The position comes before any record: without one, a lost slot would be created anew.
	if err := task.Commit(ctx); err != nil {
		return err
	}
	if err := r.readTables(ctx, due); err != nil {
		return err
	}
	if err := r.snapshotFeeds(ctx, dueFeeds); err != nil {
		return err
	}
	return r.stream(ctx)
}

func (r *run) advance() {
	r.encoded = r.at.append(r.appendSnapshotTime(r.encoded[:0]))
	r.task.Advance(r.encoded)
}

func (r *run) checkServer(ctx context.Context, s Server) error {
	if problems := serverProblems(s); problems != nil {
		return plugin.Temporary(problems[0])
	}
	if r.at.system != 0 && r.at.system != s.System {
		return r.followUpgrade(ctx, &s)
	}
	return r.checkHistory(&s)
}

// publish adds the tables that match the filters to the publication. It returns the publication as it is then,
// the captured tables, and those that it has added.
func (r *run) publish(ctx context.Context) (p Publication, captured, added []Table, err error) {
	for {
		if p, err = r.describePublication(ctx, r.db); err != nil {
			return p, nil, nil, err
		}
		if changed, err := r.setIdentities(ctx, &p); err != nil {
			return p, nil, nil, err
		} else if changed {
			continue
		}
		if captured, err = r.choose(&p); err != nil {
			return p, nil, nil, plugin.Temporary(err)
		}
		missing := slices.DeleteFunc(slices.Clone(captured), func(t Table) bool { return t.Published })
		if p.Exists && len(missing) == 0 {
			return p, captured, added, nil
		}
		if err := r.db.Publish(ctx, p, missing); err != nil {
			return p, nil, nil, err
		}
		added = append(added, missing...)
	}
}

// choose returns the tables to capture, and sets the warning about the others.
func (r *run) choose(p *Publication) (captured []Table, err error) {
	if problem := r.publicationProblem(p); problem != nil {
		return nil, problem
	}
	warnings := r.publicationWarnings(p)
	owners := r.topicOwners(p)
	for _, t := range p.Tables {
		if !r.matches(t) {
			continue
		}
		if problem := r.eventProblem(p, owners, t); problem != nil && t.Published {
			return nil, allTablesWait(problem)
		}
		if problem := r.tableProblem(p, owners, t); problem == nil {
			captured, warnings = append(captured, t), append(warnings, partitionWarnings(p, t)...)
		} else if !problem.Warning || r.namesTables() {
			warnings = append(warnings, problem.Message)
		}
	}
	if captured == nil {
		warnings = append(warnings, noTables)
	}
	if text := joinProblems(warnings); text != r.warning {
		r.warning, r.warningsChanged = text, true
	}
	r.findOmissions(p, captured)
	return captured, nil
}

// show replaces the facts in the status.
func (r *run) show(phase string, facts ...plugin.Fact) {
	r.warningsChanged = false
	r.task.Show(slices.Concat([]plugin.Fact{
		{Name: "phase", Text: phase},
		{Name: "captured_tables", Number: r.at.captured(), Warning: r.warning},
	}, facts, r.lossFacts(), r.at.earlyWrites())...)
}

// openSlot creates the slot for a connector without a position, or makes sure that it is free and
// still has every change after the position.
func (r *run) openSlot(ctx context.Context) error {
	slot, err := r.freeSlot(ctx)
	if err != nil {
		return err
	}
	isFirst := r.at.isBlank()
	if slot == nil && (isFirst || r.mayRecover()) {
		if !isFirst {
			// The gap is committed first, so that no failure can leave a new slot without it.
			r.recoverFrom("no longer existed")
			r.advance()
			if err := r.task.Commit(ctx); err != nil {
				return err
			}
		}
		r.show("creating the slot, which waits for the database's running transactions")
		r.firstSlot = isFirst
		return r.createSlot(ctx)
	}
	if err := r.checkSlotInLog(slot); err != nil {
		return err
	}
	if slot != nil && r.at.lsn == 0 {
		r.at.lsn = slot.Confirmed
	}
	if slot != nil && r.mayRecover() && r.slotProblem(slot) == "" && slot.Confirmed > r.at.lsn {
		r.recoverFrom("was ahead of the connector")
		r.at.lsn = slot.Confirmed
		if err := r.markStreamStart(ctx); err != nil {
			return err
		}
	}
	return r.checkSlot(slot)
}

// freeSlot returns the slot, or nil if it does not exist. It first ends the session of a predecessor that holds it.
func (r *run) freeSlot(ctx context.Context) (*Slot, error) {
	slot, err := r.db.Slot(ctx)
	if err != nil || slot == nil || slot.Reader == 0 {
		return slot, err
	}
	if !ownerOf(r.task.ID()).succeeds(slot.Application) {
		return nil, plugin.Temporary(errors.New(r.slotInUse(slot)))
	}
	if err := r.db.Evict(ctx, slot); err != nil {
		return nil, err
	}
	// Its reader may have moved the slot meanwhile, or have been creating it.
	slot, err = r.db.Slot(ctx)
	if err == nil && (slot == nil || slot.Reader != 0) {
		return nil, plugin.Temporary(fmt.Errorf("the slot %q is still held by this connector's previous task", r.slot))
	}
	return slot, err
}

func (r *run) createSlot(ctx context.Context) (err error) {
	if r.at.lsn, err = r.db.CreateSlot(ctx); err != nil {
		return err
	}
	return r.markStreamStart(ctx)
}

// markStreamStart notes which transactions a new or moved slot has for certain. A table that was created before
// can be missing from the last look at the catalog, and its first rows from the stream.
func (r *run) markStreamStart(ctx context.Context) error {
	p, err := r.db.Publication(ctx, r.viaRoot)
	r.at.streamedFrom = p.Unstarted
	return err
}

// recoverFrom prepares a snapshot of all tables, because the slot lacks changes.
func (r *run) recoverFrom(cause string) {
	r.note("changes after %v were missed, because the slot %q %s: all tables get a new snapshot, but deletes in the gap are not recovered, except in captured SQL tables", r.at.lsn, r.slot, cause)
	r.at.open, r.at.history.landmark = openTransaction{}, landmark{}
	r.at.readAllAgain()
}

// checkSlot fails unless the slot has every change after the position. The server itself would skip
// the missing ones without an error.
func (r *run) checkSlot(slot *Slot) error {
	switch {
	case slot == nil:
		return fmt.Errorf("the slot %q no longer exists, so changes after %v are lost: %s", r.slot, r.at.lsn, afterSlotGap)
	case r.slotProblem(slot) != "":
		return errors.New(r.slotProblem(slot))
	case slot.Confirmed > r.at.lsn && !fault.On(fault.SlotAhead):
		return fmt.Errorf("the slot %q is at %v, ahead of the connector's position %v, so changes between them would be lost: %s; "+
			"or accept the gap by setting the offset's lsn_commit to %d", r.slot, slot.Confirmed, r.at.lsn, afterSlotGap, uint64(slot.Confirmed))
	}
	return nil
}

// owner identifies a task in the database, as its application name of at most 63 bytes.
type owner struct{ connector, job, epoch uint64 }

const ownerFormat = "polylog %x %x %x"

func ownerOf(id plugin.TaskID) owner {
	return owner{connectorID(id.Tenant, id.Connector), id.Job, id.Epoch}
}

func connectorID(tenant, name string) uint64 { return xxhash.Sum64String(tenant + "\x00" + name) }

func (o owner) String() string { return fmt.Sprintf(ownerFormat, o.connector, o.job, o.epoch) }

// succeeds reports whether an application is an earlier task of the same connector, or an earlier
// session of this task.
func (o owner) succeeds(application string) bool {
	var other owner
	_, err := fmt.Sscanf(application, ownerFormat, &other.connector, &other.job, &other.epoch)
	return err == nil && other.connector == o.connector && (other.job < o.job || other.job == o.job && other.epoch <= o.epoch)
}
