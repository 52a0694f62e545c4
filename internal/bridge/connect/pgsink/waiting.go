package pgsink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// A foreign key can refuse a batch that is in the source's order: a snapshot has no such order, a transaction may exceed
// the batch, and a record may still be on its way to its topic. The refused record's partition is then held, and
// the others go ahead by one batch of alike changes, after which the held record is tried again. If none of them
// can, the batch grows.

var errEarly = errors.New("the changes of the rows that refer to it have not arrived")

const restrictViolation, foreignKeyViolation, uniqueViolation, exclusionViolation = "23001", "23503", "23505", "23P01"

// mayBeEarly reports whether other partitions' changes may remove the cause for which the database refuses a change.
func (w *writer) mayBeEarly(c *change, cause error) bool {
	switch postgres.Code(cause) {
	case restrictViolation, foreignKeyViolation:
		return true
	case uniqueViolation, exclusionViolation: // the row may have gone ahead of the one that gives up its value
		return w.queues != nil && c.captured && c.action != Insert
	}
	return errors.Is(cause, errEarly)
}

// tooEarly is the error for a record that may be early. All before it in its batch are written.
type tooEarly struct {
	record *plugin.SinkRecord
	cause  error
}

func (e tooEarly) Error() string { return e.cause.Error() }

// orderedWriter is a writer that has met a foreign key, or a topic that has grown.
type orderedWriter struct {
	*writer
	ordering plugin.OrderingTask
	// began has the positions from which on the writer has kept the order.
	began []plugin.Position
	// written has the origin of each partition's last written change. warned says that checkOvertaken has warned, and
	// warnedOfCascade that checkCascades has.
	written                 []origin
	warned, warnedOfCascade bool
	// held is the earliest refused record, or has none. It has waited since the monotonic time heldSince.
	held      tooEarly
	heldSince time.Duration
	// doublings enlarges the batches while that record waits.
	doublings int
	// No record waits before the monotonic time holdsFrom. reportsHold says that the status names one.
	holdsFrom   time.Duration
	reportsHold bool
}

// writeInOrder writes batches in the source's order until the run ends.
func (w *writer) writeInOrder(ctx context.Context) error {
	ordering, ok := w.task.(plugin.OrderingTask)
	if !ok {
		return errors.New("internal error: the task cannot order its partitions")
	}
	if err := ordering.ReadAll(ctx); err != nil {
		return err
	}
	w.batch, w.queues = nil, make([]queue, len(w.partitions))
	w.forgetTables()
	o := &orderedWriter{writer: w, ordering: ordering, began: slices.Clone(w.stored), written: make([]origin, len(w.partitions))}
	for wait := time.Duration(0); ; {
		err := o.read(ctx, wait)
		wait = 0
		if err == nil {
			wait, err = o.step(ctx)
		}
		if errors.Is(err, ErrAltered) {
			w.forgetTables()
		} else if err != nil {
			return err
		}
		o.reportHold()
		if w.task.Reserve(o.dropWritten()) {
			continue
		}
		w.rewind()
		o.doublings = 0
		if o.held.record != nil { // read would not wait, since it has the dropped records to return
			if err := w.task.Sleep(ctx, wait); err != nil {
				return err
			}
		}
	}
}

// step writes the earliest changes that the database takes, and returns how long to wait for more records.
func (o *orderedWriter) step(ctx context.Context) (wait time.Duration, _ error) {
	before, canGrow := slices.Clone(o.stored), false
	for first := true; ; first = false {
		batch, full, err := o.merge(ctx, !first)
		if err == nil {
			err = o.write(ctx, batch, true)
		}
		refused, isRefused := errors.AsType[tooEarly](err)
		switch {
		case err != nil && !isRefused:
			return 0, err
		case !slices.Equal(before, o.stored):
			return 0, nil
		case !isRefused && first:
			return idleWait, nil
		case !isRefused:
			return o.waitForHeld(ctx, canGrow)
		case first:
			canGrow = full && o.doublings < maxDoublings
			if r := o.held.record; r == nil || r.Input != refused.record.Input || r.Raw.Offset != refused.record.Raw.Offset {
				o.heldSince = o.task.Mono()
			}
			o.held = refused
		}
		o.queues[refused.record.Input].held = true
	}
}

// waitForHeld is the end of a step in which every partition was refused or had no record.
func (o *orderedWriter) waitForHeld(ctx context.Context, canGrow bool) (wait time.Duration, _ error) {
	now := o.task.Mono()
	if o.tolerant && now-o.heldSince >= maxTolerantHold {
		o.holdsFrom = now + maxTolerantHold
	}
	if now < o.holdsFrom {
		return 0, o.giveUp(ctx, o.held.record, o.held.cause, false)
	}
	if canGrow {
		o.doublings++
	}
	return min(max(now-o.heldSince, minHoldPause), maxHoldPause), nil
}

// explainHold says what a refused record waits for, and what to do.
func explainHold(cause error) error {
	awaited, advice := "rows of other topics", "if they will not come, repair the copy's rows or drop the constraint"
	if code := postgres.Code(cause); code == uniqueViolation || code == exclusionViolation {
		awaited, advice = "another row to give up its value", "if it will not, repair the copy's rows or drop the constraint"
	}
	return fmt.Errorf("waits for %s: %w; %s", awaited, cause, advice)
}

// reportHold keeps the status up to date.
func (o *orderedWriter) reportHold() {
	var problem error
	switch r := o.held.record; {
	case r == nil:
	case o.stored[r.Input].Offset > int64(r.Raw.Offset):
		o.held, o.doublings = tooEarly{}, 0
	case o.task.Mono()-o.heldSince >= holdReportTime:
		p := &o.partitions[r.Input]
		problem = fmt.Errorf("offset %d of partition %d of %q %w", r.Raw.Offset, p.Number, p.Topic, explainHold(o.held.cause))
	}
	if problem != nil || o.reportsHold {
		o.task.Report(problem)
		o.reportsHold = problem != nil
	}
}
