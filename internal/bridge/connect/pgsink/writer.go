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

	// The memory of a batch, and of the record that is being translated.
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
	var changes []change
	for {
		records, err := task.Poll(ctx, c.batchSize, time.Minute)
		if err != nil {
			return err
		}
		if changes, err = w.translate(ctx, records, changes[:0]); err != nil {
			return err
		}
		if err := w.write(ctx, changes, true); err != nil {
			return err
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
		// Without errors.tolerance the connector stops here, exactly before the bad record.
		if err := w.task.Reject(&records[i], bad); err != nil {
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
	if err == nil || plugin.IsTemporary(err) || ctx.Err() != nil || len(changes) == 0 {
		return err
	}
	if half := len(changes) / 2; half > 0 {
		if err := w.write(ctx, changes[:half], false); err != nil {
			return err
		}
		return w.write(ctx, changes[half:], endsPoll)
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
