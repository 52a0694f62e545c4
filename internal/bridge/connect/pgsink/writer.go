package pgsink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

// idleWait bounds a wait for records.
const idleWait = time.Minute

// writer is one run of a task.
type writer struct {
	*connector
	task       plugin.CopyingTask
	db         Database
	partitions []plugin.Partition
	// stored has each partition's position in the database.
	stored []plugin.Position
	// firstCounts has each partition's OffsetRow.FirstCount, or else its present Count.
	firstCounts []int32
	// copies has each partition's state.
	copies []copyState

	tables  map[Name]*Table
	layouts map[route][]*layout

	// queues is nil until the task writes in the source's order. It then has one for each partition.
	queues []queue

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
	copying, _ := task.(plugin.CopyingTask) // the class has Orders
	w := &writer{connector: c, task: copying, db: db, partitions: task.Partitions(), tables: map[Name]*Table{}, layouts: map[route][]*layout{}}
	if err := w.openPositions(ctx); err != nil {
		return err
	}
	task.Report(nil)
	return w.writeAll(ctx)
}

// writeAll writes batches as they come, until the run ends or a change needs the source's order.
func (w *writer) writeAll(ctx context.Context) error {
	for {
		records, err := w.poll(ctx, w.batchSize, idleWait)
		if err != nil {
			return err
		}
		w.arena.Reset()
		w.cells = w.cells[:0]
		w.batch, err = w.translate(ctx, records, w.batch[:0])
		if slices.ContainsFunc(w.batch, w.needsOrder) {
			return w.writeInOrder(ctx)
		}
		// Without errors.tolerance the connector stops exactly before a bad record.
		err = errors.Join(w.write(ctx, w.batch, err == nil), err)
		if _, refused := errors.AsType[tooEarly](err); refused { // a view or a trigger leads to a foreign key
			return w.writeInOrder(ctx)
		} else if errors.Is(err, ErrAltered) {
			w.forgetTables()
		} else if err != nil {
			return err
		}
	}
}

// forgetTables makes the records that are not written be read and translated again.
func (w *writer) forgetTables() {
	clear(w.layouts)
	clear(w.tables)
	w.rewind()
}

// rewind makes the records that are not written be read again.
func (w *writer) rewind() {
	clear(w.queues)
	for input, at := range w.stored {
		w.task.SeekTo(input, at.Offset)
	}
}

// SetOffsets implements plugin.OffsetKeeper.
func (c *connector) SetOffsets(ctx context.Context, partitions []plugin.Partition) error {
	db := c.open()
	return errors.Join(db.SetOffsets(ctx, c.owner, partitions), db.Close())
}

// translate appends the changes of the records that are left to write. Their values are in w.arena and w.cells. With the
// error for a bad record, it returns the changes before that.
func (w *writer) translate(ctx context.Context, records []plugin.SinkRecord, changes []change) ([]change, error) {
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
		if err := w.task.Reject(&records[i], bad); err != nil {
			return changes, err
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
	if half := middle(changes); half > 0 {
		if err := w.write(ctx, changes[:half], false); err != nil {
			return err
		}
		return w.write(ctx, changes[half:], endsPoll)
	}
	err = w.diagnose(ctx, &changes[0], err)
	if r := changes[0].record; !errors.Is(err, ErrRefused) { // not the record's fault, so it must not be skipped
		return fmt.Errorf("offset %d of partition %d of %q: %w", r.Raw.Offset, w.partitions[r.Input].Number, w.partitions[r.Input].Topic, err)
	}
	return w.giveUp(ctx, changes[0].record, err, endsPoll)
}

// middle returns where to halve changes: if possible, between two of the source's transactions.
func middle(changes []change) int {
	half := len(changes) / 2
	for distance := range half + 1 {
		for _, at := range [...]int{half - distance, half + distance} {
			if at > 0 && at < len(changes) && !changes[at].continues {
				return at
			}
		}
	}
	return half
}

// giveUp rejects the first record of its partition that is not written, and moves the offset past it.
func (w *writer) giveUp(ctx context.Context, r *plugin.SinkRecord, cause error, endsPoll bool) error {
	if err := w.task.Reject(r, cause); err != nil {
		return err
	}
	if err := w.task.Commit(ctx); err != nil {
		return err
	}
	return w.transact(ctx, []change{{record: r}}, endsPoll)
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
			w.advance(input, at)
		}
	}
	w.stored = next
	return nil
}
