package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	nulls   nulls
}

// errNewTables ends a session, so that the next one takes a snapshot.
var errNewTables = errors.New("there are new tables")

const startOver = "stop the connector, delete its offsets and resume it, which takes a new snapshot"

// RunSource implements plugin.Source.
func (c *connector) RunSource(ctx context.Context, task plugin.SourceTask) error {
	for {
		if err := c.session(ctx, task); !errors.Is(err, errNewTables) {
			return err
		}
		if err := task.Commit(ctx); err != nil {
			return err
		}
	}
}

func (c *connector) session(ctx context.Context, task plugin.SourceTask) (err error) {
	r := &run{emitter: emitter{connector: c, task: task}}
	if r.at, err = readPosition(task.Committed()); err != nil {
		return err
	}
	if r.db, err = c.open(ctx, ownerOf(task.ID()).String()); err != nil {
		return err
	}
	defer r.db.Close()
	server, err := r.db.Server(ctx)
	if err != nil {
		return err
	}
	if err := r.checkServer(server); err != nil {
		return err
	}
	// The publication must be older than the slot: the server decodes a change with the catalog of its time.
	p, captured, err := r.publish(ctx)
	if err != nil {
		return err
	}
	takenOver := len(task.Committed()) > 0 && r.at.system == 0
	if err := r.openSlot(ctx); err != nil {
		return err
	}
	fresh := r.forgetAllBut(captured)
	fresh = slices.DeleteFunc(fresh, func(t Table) bool {
		isKnown := !c.snapshots && r.at.choice != c.choice || !c.readsNew(&p, t) || takenOver && t.Published
		if isKnown {
			r.know(t)
		}
		return isKnown
	})
	r.at.system, r.at.choice = server.System, c.choice
	r.advance()
	// The position comes before any record: without one, a lost slot would be created anew.
	if err := task.Commit(ctx); err != nil {
		return err
	}
	if err := r.readTables(ctx, fresh); err != nil {
		return err
	}
	return r.stream(ctx)
}

func (r *run) advance() {
	r.encoded = r.at.append(r.encoded[:0])
	r.task.Advance(r.encoded)
}

func (r *run) checkServer(s Server) error {
	if problems := serverProblems(s); problems != nil {
		return plugin.Temporary(problems[0])
	}
	if r.at.system != 0 && r.at.system != s.System {
		return fmt.Errorf("the database has the system identifier %d, but the offsets belong to %d: correct its address, or %s", s.System, r.at.system, startOver)
	}
	if r.at.lsn > s.End {
		return fmt.Errorf("the database's log ends at %v, before the connector's position %v, as after a restore: drop the slot, %s", s.End, r.at.lsn, startOver)
	}
	return nil
}

// publish adds the tables that match the filters to the publication, and returns the captured ones.
func (r *run) publish(ctx context.Context) (p Publication, captured []Table, err error) {
	if p, err = r.db.Publication(ctx, r.viaRoot); err != nil {
		return p, nil, err
	}
	if problem := r.publicationProblem(&p); problem != nil {
		return p, nil, plugin.Temporary(problem)
	}
	var missing []Table
	var warnings []string
	if omitted := r.omittedOperations(&p); omitted != "" {
		warnings = append(warnings, omitted)
	}
	owners := r.topicOwners(&p)
	for _, t := range p.Tables {
		if !r.matches(t) {
			continue
		}
		if problem := r.topicProblem(owners, t); problem != nil && t.Published {
			return p, nil, plugin.Temporary(problem) // the stream has its changes, which must be neither mixed nor dropped
		}
		if problem := r.tableProblem(&p, owners, t); problem != nil {
			if !problem.Warning || r.namesTables() {
				warnings = append(warnings, problem.Message)
			}
			continue
		}
		if captured = append(captured, t); !t.Published {
			missing = append(missing, t)
		}
	}
	if captured == nil {
		warnings = append(warnings, noTables)
	}
	r.warning = strings.Join(warnings[:min(len(warnings), maxTableProblems)], "; ")
	if p.Exists && missing == nil {
		return p, captured, nil
	}
	// A table that someone has removed from the publication has missed changes, and needs a new snapshot.
	known := len(r.at.known)
	r.forgetAllBut(slices.DeleteFunc(slices.Clone(captured), func(t Table) bool { return !t.Published }))
	if len(r.at.known) < known {
		r.advance()
		if err := r.task.Commit(ctx); err != nil {
			return p, nil, err
		}
	}
	return p, captured, r.db.Publish(ctx, p, missing)
}

// forgetAllBut forgets the tables that are no longer captured, since their changes are missed from
// now on, and returns the captured tables that are not known.
func (r *run) forgetAllBut(captured []Table) (fresh []Table) {
	known := make(map[uint64]bool, len(r.at.known))
	for _, table := range r.at.known {
		known[table] = true
	}
	r.at.known = r.at.known[:0]
	for _, t := range captured {
		if known[fingerprint(t)] {
			r.know(t)
		} else {
			fresh = append(fresh, t)
		}
	}
	return fresh
}

func (r *run) know(tables ...Table) {
	for _, t := range tables {
		r.at.known = append(r.at.known, fingerprint(t))
	}
}

// show replaces the facts in the status.
func (r *run) show(phase string, facts ...plugin.Fact) {
	if n := &r.nulls; n.count > 0 {
		fact := plugin.Fact{Name: "values_written_as_null", Number: n.count}
		if r.task.Mono()-n.at < nullWarningTime {
			fact.Warning = n.problem()
		}
		facts = append(facts, fact)
	}
	r.task.Show(slices.Concat([]plugin.Fact{
		{Name: "phase", Text: phase},
		{Name: "captured_tables", Number: int64(len(r.at.known)), Warning: r.warning},
	}, facts)...)
}

// openSlot creates the slot for a connector without a position, or makes sure that it is free and
// still has every change after the position.
func (r *run) openSlot(ctx context.Context) error {
	slot, err := r.db.Slot(ctx)
	if err != nil {
		return err
	}
	if slot == nil && len(r.task.Committed()) == 0 {
		r.show("creating the slot, which waits for the database's running transactions")
		r.at.lsn, err = r.db.CreateSlot(ctx)
		return err
	}
	if slot != nil && slot.Reader != 0 {
		if !ownerOf(r.task.ID()).succeeds(slot.Application) {
			return plugin.Temporary(errors.New(r.slotInUse(slot)))
		}
		if err := r.db.Evict(ctx, slot); err != nil {
			return err
		}
		// Its reader may have moved the slot meanwhile, or have been creating it.
		if slot, err = r.db.Slot(ctx); err != nil {
			return err
		} else if slot == nil || slot.Reader != 0 {
			return plugin.Temporary(fmt.Errorf("the slot %q is still held by this connector's previous task", r.slot))
		}
	}
	if slot != nil && r.at.lsn == 0 {
		r.at.lsn = slot.Confirmed
	}
	return r.checkSlot(slot)
}

// checkSlot fails unless the slot has every change after the position. The server itself would skip
// the missing ones without an error.
func (r *run) checkSlot(slot *Slot) error {
	switch {
	case slot == nil:
		return fmt.Errorf("the slot %q no longer exists, so changes after %v are lost: %s", r.slot, r.at.lsn, startOver)
	case r.slotProblem(slot) != "":
		return errors.New(r.slotProblem(slot))
	case slot.Confirmed > r.at.lsn && !fault.On(fault.SlotAhead):
		return fmt.Errorf("the slot %q is at %v, ahead of the connector's position %v, so changes between them would be lost: %s; "+
			"or accept the gap by setting the offset's lsn_commit to %d", r.slot, slot.Confirmed, r.at.lsn, startOver, uint64(slot.Confirmed))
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
