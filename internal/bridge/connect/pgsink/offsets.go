package pgsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// openPositions continues each partition where the database says, after making sure that the database's
// positions belong to the partitions' present history. It writes no row before that.
func (w *writer) openPositions(ctx context.Context) error {
	found, err := w.db.Offsets(ctx, w.owner, w.partitions)
	if err != nil {
		return err
	}
	if found.Warning != "" {
		w.task.Show(plugin.Fact{Name: "positions", Text: "not verified", Warning: found.Warning})
	}
	w.partitions, w.stored = slices.Clone(w.partitions), make([]plugin.Position, len(w.partitions))
	w.openCopies(found.Stale)
	var moves []Move
	for input, rows := range found.Rows {
		row, at, err := w.choose(ctx, input, rows)
		if err != nil {
			return err
		}
		w.partitions[input].TopicID, w.stored[input] = row.TopicID, at
		w.firstCounts = append(w.firstCounts, cmp.Or(row.FirstCount, w.partitions[input].Count))
		if at != row.Position && found.Warning == "" {
			moves = append(moves, Move{&w.partitions[input], row.Position, at})
		}
	}
	if moves != nil {
		if err := w.move(ctx, moves, nil); err != nil {
			return err
		}
	}
	for input, at := range w.stored {
		w.task.SeekTo(input, at.Offset)
		w.advance(input, at)
	}
	return w.checkReplaced(ctx, found.Replaced)
}

// advance passes on a position that the database has.
func (w *writer) advance(input int, at plugin.Position) {
	s := w.copies[input]
	s.written = s.written || !at.Last.IsZero()
	w.setCopy(input, s)
	w.task.Advance(input, at.Offset)
}

// choose returns the row that a partition continues, and its verified position. A mirror has several candidates if
// its original was created again. The row with the latest record is then that of the present original.
func (w *writer) choose(ctx context.Context, input int, rows []OffsetRow) (row OffsetRow, at plugin.Position, err error) {
	p := &w.partitions[input]
	row = slices.MaxFunc(rows, func(a, b OffsetRow) int { return cmp.Or(a.Last.ID.Compare(b.Last.ID), cmp.Compare(a.Offset, b.Offset)) })
	if row.TopicID != p.TopicID && row.Last.IsZero() && row.Offset > p.Offset {
		return row, at, fmt.Errorf("the database has offset %d for the original of partition %d of %q, without a fingerprint that could verify it: "+
			"stop the connector, and set that offset, or a lower one if the mirror was behind", row.Offset, p.Number, p.Topic)
	}
	at, err = w.task.Verify(ctx, input, row.Position)
	rollback, lost := errors.AsType[*plugin.RollbackError](err)
	copiesTable := w.action != Insert && w.task.SQLTopic(input).Table
	switch {
	case !lost:
		return row, at, err
	case !w.task.AcceptsRollback() && copiesTable:
		return row, at, fmt.Errorf("%w. To make the copy equal to the table, %s. To continue with wrong, surplus or missing rows, for which FLUSH fails, run %s",
			err, howToCopyAgain, plugin.AcceptCommand)
	case !w.task.AcceptsRollback():
		return row, at, fmt.Errorf("%w. To continue from there and keep the surplus rows, run %s", err, plugin.AcceptCommand)
	}
	w.logger.Warn("a connector continues after a rollback", "error", err)
	if copiesTable {
		return row, rollback.Resume, w.markStale(ctx, input, rolledBack)
	}
	return row, rollback.Resume, nil
}

// move writes statements together with the positions that follow them.
func (w *writer) move(ctx context.Context, moves []Move, statements []*Statement) error {
	err := w.db.Write(ctx, w.owner, moves, statements)
	if errors.Is(err, ErrFenced) {
		return plugin.Temporary(err)
	}
	return err
}

// poll is SinkTask.Poll. If a flush waits, it first moves each position to itself, which fails after a restore of the database.
func (w *writer) poll(ctx context.Context, limit int, wait time.Duration) ([]plugin.SinkRecord, error) {
	if task, ok := w.task.(plugin.FlushingTask); ok {
		err := task.ConfirmPositions(func() error {
			if err := w.checkCleared(ctx); err != nil {
				return err
			}
			moves := make([]Move, len(w.stored))
			for input, at := range w.stored {
				moves[input] = Move{&w.partitions[input], at, at}
			}
			return w.move(ctx, moves, nil)
		})
		if err != nil {
			return nil, err
		}
	}
	records, err := w.task.Poll(ctx, limit, wait)
	if err != nil {
		return nil, err
	}
	return records, w.checkCleared(ctx)
}

// positionsAfter returns the positions that follow changes, or with endsPoll all that Poll has read and
// that is not queued.
func (w *writer) positionsAfter(changes []change, endsPoll bool) []plugin.Position {
	next := slices.Clone(w.stored)
	for _, c := range slices.Backward(changes) {
		if at, offset := &next[c.record.Input], int64(c.record.Raw.Offset); offset >= at.Offset {
			*at = plugin.Position{Offset: offset + 1, Last: c.record.Fingerprint()}
		}
	}
	for input := range next {
		if at, polled := &next[input], w.task.Polled(input); endsPoll && polled > at.Offset && !w.isQueued(input, at.Offset) {
			at.Offset = polled
			if !w.task.LastRead(input).IsZero() {
				at.Last = w.task.LastRead(input)
			}
		}
	}
	return next
}
