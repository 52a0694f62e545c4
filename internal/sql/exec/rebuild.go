package exec

import (
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// OldRows gives a task whose stage has plan.Stage.Reconciles the records in the sink. No method blocks.
type OldRows interface {
	// Final reports whether earlier queries have delivered all their output. After false, the task gets a step when the
	// answer may have changed.
	Final() bool
	// Open returns an input for a partition of the sink, which begins at an offset or else at the log start offset. It is
	// not committed, and is valid until Close. The error may be ErrNotYet.
	Open(partition int, from record.Offset) (Input, error)
	Close()
}

// RebuildPhase says how far a task has come with a rebuild. The numbers are stored.
type RebuildPhase uint8

// The phases, in order. A task takes rows from its inboxes only in the first and the last.
const (
	Computing       RebuildPhase = iota // the results go into the state, until the task has reached a barrier
	AwaitingOldRows                     // earlier queries may still have output under way
	LoadingOldRows                      // the task's partitions of the sink become the old generation
	Reconciling                         // the results are the new generation, and the differences are written
	Rebuilt                             // the task is like any other
)

// rebuildVersion is the first byte of a position during a rebuild. ReadWriterMark finds no mark in it, so the sink's
// readers do not take the withheld results for written.
const rebuildVersion = 2

// The key spaces of a rebuild are the last ones, because an operator has the first.
const (
	oldRowsSpace  = store.Spaces - ReconcilerSpaces
	withheldSpace = oldRowsSpace - 1
)

var errNotOwner = errors.New("a task of the rebuild has a row of another task's partition")

// rebuildProgress is the part of a position that precedes the ordinary one during a rebuild.
type rebuildProgress struct {
	phase RebuildPhase
	// The old rows are loaded up to the offset next in a partition.
	partition int
	next      record.Offset
}

// cutRebuild splits a position.
func cutRebuild(position []byte) (p rebuildProgress, rest []byte) {
	if len(position) == 0 {
		return rebuildProgress{phase: Computing}, nil
	}
	r := codec.NewReader(position)
	if r.Byte() == rebuildVersion {
		p.phase, p.partition = RebuildPhase(r.Uvarint(uint64(Reconciling))), int(r.Uvarint(math.MaxInt32))
		p.next = record.Offset(r.Varint(0, math.MaxInt64))
		if r.Err() == nil {
			return p, position[len(position)-r.Len():]
		}
	}
	return rebuildProgress{phase: Rebuilt}, position
}

// ReadRebuildPhase returns the phase in the position of a task whose stage has plan.Stage.Reconciles.
func ReadRebuildPhase(position []byte) RebuildPhase {
	p, _ := cutRebuild(position)
	return p.phase
}

// rebuild makes a task's partitions of the sink equal to its results. It leaves next to nothing in the state.
//
// The task of a captured table only awaits and loads the old rows, of all partitions. Its feed has the new generation.
type rebuild struct {
	rebuildProgress
	c    *taskContext
	sink *sinkWriter
	// withheld has each key's result as a savedRow, until it is compared.
	withheld *store.Space
	old      *Reconciler

	// barriers provides ends, the offsets that the task must reach. They are nil until they have arrived.
	barriers *merge
	ends     []SourceOffset
	// input is the partition that is being loaded, or nil. keys encodes the keys of other producers as the query does.
	input Input
	keys  placement
	// cursor is a key before which withheld is empty.
	cursor []byte

	stored  []byte
	headers record.Headers
}

// startRebuild continues the task's rebuild, if it has one that is not finished.
func (t *Task) startRebuild(progress rebuildProgress) (err error) {
	c := &t.c
	if !c.stage.Reconciles || progress.phase == Rebuilt {
		return nil
	}
	r := &rebuild{rebuildProgress: progress, c: c, sink: t.sink, keys: placement{encoder: t.sink.key, buffer: []byte{}}}
	if c.stage.Capture != nil {
		r.phase, r.old = max(r.phase, AwaitingOldRows), t.source.feed.rows
	} else {
		r.barriers, r.withheld, r.old = t.inboxes.resumption.ends, c.state.Space(withheldSpace), NewReconciler(c.state, oldRowsSpace)
	}
	if s := c.plan.Sink; s.KeyFormat.Name != format.Kafka {
		r.keys.decoder, err = format.NewDecoder(s.KeyFormat, s.KeyColumns, nil, c.config.Schemas)
	}
	t.rebuild = r
	if r.phase == Computing {
		t.sink.withhold = r.withhold
	}
	return err
}

// appendPosition appends nothing if r is nil.
func (r *rebuild) appendPosition(dst []byte) []byte {
	if r == nil {
		return dst
	}
	return codec.AppendVarint(appendNumbers(append(dst, rebuildVersion), uint64(r.phase), uint64(r.partition)), r.next)
}

// wakeAt returns when to look for the barrier again, or Never. r may be nil.
func (r *rebuild) wakeAt() int64 {
	if r == nil || r.phase != Computing || r.ends != nil {
		return Never
	}
	return r.barriers.retryAt()
}

func (r *rebuild) enter(phase RebuildPhase) { r.phase, r.c.changed = phase, true }

// stepRebuild does the work of one step during a rebuild, and reports whether there may be more.
func (t *Task) stepRebuild() (more bool, err error) {
	switch r := t.rebuild; r.phase {
	case Computing:
		if more, err = t.inboxes.step(); err != nil {
			return more, err
		}
		return r.catchUp() || more, nil
	case AwaitingOldRows:
		if !r.c.config.OldRows.Final() {
			return false, nil
		}
		r.enter(LoadingOldRows)
	case LoadingOldRows:
		err = r.load()
	case Reconciling:
		err = r.reconcile()
	case Rebuilt:
	}
	if t.rebuild.phase == Rebuilt {
		t.rebuild = nil
	}
	return true, err
}

// withhold stores a record of the sink in place of writing it.
func (r *rebuild) withhold(to Target, result *record.Record) error {
	switch config := r.c.config; {
	case config.SinkOwners[to.Index] != config.ID.Index: // the owner would delete the row
		return errNotOwner
	case result.Value == nil:
		r.withheld.Delete(result.Key)
	default:
		row := savedRow{time: result.Timestamp, headers: result.Headers, values: result.Value}
		r.stored = row.append(r.stored[:0])
		r.withheld.Put(result.Key, r.stored)
	}
	return nil
}

// catchUp ends the first phase once the task has processed all that its sources, and their writers, had at some time
// after the query was created. It reports whether another step is needed: a barrier may also release waiting rows.
func (r *rebuild) catchUp() (more bool) {
	if r.ends == nil {
		more = r.barriers.await(1)
		if !more {
			return false
		}
		r.ends = r.barriers.barrier.ends
	}
	if r.c.stopped != nil || slices.ContainsFunc(r.ends, func(end SourceOffset) bool { return r.c.mark.offset(end.Task) < end.Offset }) {
		return more
	}
	r.sink.withhold = nil
	r.enter(AwaitingOldRows)
	return true
}

// load reads one batch of the old rows.
func (r *rebuild) load() error {
	config, captured := r.c.config, r.c.stage.Capture != nil
	for !captured && r.partition < len(config.SinkOwners) && config.SinkOwners[r.partition] != config.ID.Index {
		r.partition++
	}
	switch loaded := r.partition == len(config.SinkOwners); {
	case loaded && captured:
		r.enter(Rebuilt)
		return nil
	case loaded:
		r.old.Begin()
		r.enter(Reconciling)
		return nil
	}
	if r.input == nil {
		input, err := config.OldRows.Open(r.partition, r.next)
		if err != nil {
			return err
		}
		r.input = input
	}
	records, err := r.input.Peek(config.BatchRows)
	switch {
	case err != nil:
		return err
	case len(records) == 0 && r.input.Next() < r.input.HighWatermark(): // behind an open transaction, or this node lags
		return ErrNotYet
	case len(records) == 0:
		config.OldRows.Close()
		r.input, r.partition, r.next = nil, r.partition+1, 0
		return nil
	}
	for i := range records {
		if err := r.loadRecord(&records[i]); err != nil {
			return err
		}
	}
	r.input.Advance(len(records))
	r.next, r.c.changed = r.input.Next(), true
	return nil
}

// loadRecord applies a record to the old rows, unless the table's readers skip it.
func (r *rebuild) loadRecord(old *record.Record) error {
	if old.Key == nil {
		return nil
	}
	schemaID, _ := old.Headers.Get(schema.KeyIDHeader)
	key, err := r.keys.encodeAgain(old.Key, schemaID)
	if err != nil {
		return ErrNotYet
	}
	switch to, _ := r.sink.place(key); {
	case to.Index != r.partition:
	case old.Value == nil:
		r.old.Delete(key)
	default:
		r.old.Put(key, old.Value)
	}
	return nil
}

// reconcile writes some of the results that differ from the old rows, and after those some of the tombstones.
func (r *rebuild) reconcile() (err error) {
	r.c.changed = true // a State without a changelog does not say so
	if r.old.Sweeping() {
		r.old.Sweep(func(key, _ []byte) bool {
			to, hash := r.setKey(key)
			err = r.sink.writeTombstone(to, hash, r.c.now)
			return err == nil && !r.c.full()
		})
		if !r.old.Sweeping() {
			r.enter(Rebuilt)
		}
		return err
	}
	var unfinished bool
	r.cursor, unfinished = scanSome(r.withheld, r.cursor, func(key, stored []byte) bool {
		if row := readSavedRow(stored, &r.headers); r.old.Put(key, row.values) {
			to, hash := r.setKey(key)
			r.sink.record.Timestamp, r.sink.record.Value, r.sink.record.Headers = row.time, row.values, row.headers
			err = r.sink.write(to, hash)
		}
		r.old.Delete(key) // no later generation needs the row
		r.withheld.Delete(key)
		return err == nil && !r.c.full()
	})
	if !unfinished {
		r.old.End()
	}
	return err
}

// setKey starts the sink's next record, and returns what sinkWriter.place does. An empty key does not become null.
func (r *rebuild) setKey(key []byte) (to Target, hash uint32) {
	w := r.sink
	w.keyBuffer = append(w.keyBuffer[:0], key...)
	w.record = record.Record{Key: w.keyBuffer}
	return w.place(w.keyBuffer)
}
