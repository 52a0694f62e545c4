package pgsink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

// writer is one run of a task.
type writer struct {
	*connector
	task       plugin.SinkTask
	db         Database
	partitions []plugin.Partition
	// stored has each partition's position in the database.
	stored []plugin.Position

	tables  map[Name]*Table
	layouts map[route][]*layout

	// held has, for each partition, nil or the record at which it waits. No record is held before the monotonic
	// time holdsFrom. reportsHold says that the status names one.
	held        []*heldRecord
	holdsFrom   time.Duration
	reportsHold bool

	// The memory of a batch, and of the record that is being translated.
	batch  []change
	arena  data.Arena
	cells  [][]byte
	fields []field
	text   []byte
}

// RunSink implements plugin.Sink.
func (c *connector) RunSink(ctx context.Context, task plugin.SinkTask) error {
	shared, err := task.Share(func() (io.Closer, error) { return c.open(), nil })
	if err != nil {
		return err
	}
	db, _ := shared.(Database)
	w := &writer{connector: c, task: task, db: db, partitions: task.Partitions(), tables: map[Name]*Table{}, layouts: map[route][]*layout{}}
	if err := w.openPositions(ctx); err != nil {
		return err
	}
	task.Report(nil)
	return w.writeAll(ctx)
}

// writeAll writes batches until the run ends.
func (w *writer) writeAll(ctx context.Context) error {
	w.held = make([]*heldRecord, len(w.partitions))
	for {
		records, err := w.task.Poll(ctx, w.batchSize, w.release())
		if err != nil {
			return err
		}
		if w.batch, err = w.translate(ctx, records, w.batch[:0]); err == nil {
			err = w.write(ctx, w.batch, true)
		}
		switch {
		case err == nil:
			continue
		case errors.Is(err, ErrAltered):
			clear(w.layouts)
			clear(w.tables)
		case !errors.Is(err, errHeld):
			return err
		}
		for input, at := range w.stored { // the rest of the batch is read again
			w.task.SeekTo(input, at.Offset)
		}
	}
}

// SetOffsets implements plugin.OffsetKeeper.
func (c *connector) SetOffsets(ctx context.Context, partitions []plugin.Partition) error {
	db := c.open()
	return errors.Join(db.SetOffsets(ctx, c.owner, partitions), db.Close())
}

// translate appends the changes of the records that are left to write.
func (w *writer) translate(ctx context.Context, records []plugin.SinkRecord, changes []change) ([]change, error) {
	w.arena.Reset()
	w.cells = w.cells[:0]
	rejected := false
	var checked *Table
	for i := range records {
		if envfault.On(envfault.DropRow) && records[i].Raw.Offset == 1 && w.partitions[records[i].Input].Number == 0 {
			continue
		}
		c, err := w.changeOf(ctx, &records[i])
		if err == nil {
			changes = append(changes, c)
			continue
		}
		bad, isBad := errors.AsType[badRecord](err)
		if !isBad {
			return nil, err
		}
		if c.layout != nil && c.layout.table != checked {
			if err := w.checkCurrent(ctx, c.layout.table); err != nil {
				return nil, errors.Join(err, w.task.Commit(ctx))
			}
			checked = c.layout.table
		}
		// Without errors.tolerance the connector stops here, exactly before the bad record.
		if err := w.task.Reject(&records[i], bad); err != nil {
			w.batch = changes
			return nil, errors.Join(w.write(ctx, changes, false), err)
		}
		rejected = true
	}
	if rejected {
		return changes, w.task.Commit(ctx)
	}
	return changes, nil
}

// write writes changes, and moves the offsets past them. With endsPoll it moves the offsets also past
// the records that Poll has left out.
func (w *writer) write(ctx context.Context, changes []change, endsPoll bool) error {
	err := w.transact(ctx, changes, endsPoll)
	if err == nil || plugin.IsTemporary(err) || errors.Is(err, ErrAltered) || ctx.Err() != nil || len(changes) == 0 {
		return err
	}
	if half := len(changes) / 2; half > 0 {
		if err := w.write(ctx, changes[:half], false); err != nil {
			return err
		}
		return w.write(ctx, changes[half:], endsPoll)
	}
	if err = w.diagnose(ctx, &changes[0], err); err == nil {
		return w.transact(ctx, []change{{record: changes[0].record}}, endsPoll)
	}
	if r := changes[0].record; !errors.Is(err, ErrRefused) { // not the record's fault, so it must not be skipped
		return fmt.Errorf("offset %d of partition %d of %q: %w", r.Raw.Offset, w.partitions[r.Input].Number, w.partitions[r.Input].Topic, err)
	}
	if err := w.task.Reject(changes[0].record, err); err != nil {
		return err
	}
	if err := w.task.Commit(ctx); err != nil {
		return err
	}
	return w.transact(ctx, []change{{record: changes[0].record}}, endsPoll)
}

func (w *writer) transact(ctx context.Context, changes []change, endsPoll bool) error {
	next := w.positionsAfter(changes, endsPoll)
	var moves []Move
	for input := range next {
		if next[input] != w.stored[input] {
			moves = append(moves, Move{&w.partitions[input], w.stored[input], next[input]})
		}
	}
	if moves == nil {
		return nil
	}
	statements := plan(changes)
	if fault.On(fault.OffsetsOutsideTransaction) {
		if err := w.db.Write(ctx, w.owner, nil, statements); err != nil {
			return err
		}
		statements = nil
	}
	if err := w.move(ctx, moves, statements); err != nil {
		return err
	}
	for input, at := range next {
		if at != w.stored[input] {
			w.task.Advance(input, at.Offset)
		}
	}
	w.stored = next
	return nil
}
