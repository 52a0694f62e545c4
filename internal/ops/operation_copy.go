package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
)

// An operation copies at most copyBatch messages at a time, and ends a batch after copyBatchBytes of values.
const (
	copyBatch      = 500
	copyBatchBytes = 8 << 20
)

// copyMessages processes the queue in batches. With a rate limit, each batch holds the messages
// allowed in a tenth of a second.
func (op *Operation) copyMessages(ctx context.Context) error {
	s, left := &op.spec, cmp.Or(op.spec.Max, math.MaxInt64)
	var due time.Time // when the rate limit allows the next batch
	for next := record.Offset(0); next < op.end && left > 0; {
		if on, err := op.proceed(ctx, due); !on {
			return err
		}
		began, limit := time.Now(), min(copyBatch, left)
		if s.Rate > 0 {
			limit = min(limit, max(s.Rate/10, 1))
		}
		var batch []record.Record
		var err error
		if batch, next, err = op.selectBatch(ctx, next, int(limit)); err != nil {
			return err
		}
		moved, err := op.moveBatch(context.WithoutCancel(ctx), batch) // a batch that is half moved must be completed
		if err != nil {
			return err
		}
		left -= moved
		if s.Rate > 0 && next < op.end && left > 0 {
			due = began.Add(time.Duration(moved) * time.Second / time.Duration(s.Rate))
		}
	}
	return nil
}

// selectBatch returns up to limit records that the operation selects, starting at the given offset.
// It also returns the offset at which to continue.
func (op *Operation) selectBatch(
	ctx context.Context, from record.Offset, limit int,
) (batch []record.Record, next record.Offset, err error) {
	s, end, size := &op.spec, op.end, 0
	if n := len(s.Offsets); n > 0 {
		from, end = max(from, s.Offsets[0]), min(end, s.Offsets[n-1]+1)
	}
	next = op.end
	err = inspect.Waiting(ctx, op.from, from, end, func(rec *record.Record, appended int64) bool {
		_, selected := slices.BinarySearch(s.Offsets, rec.Offset)
		if s.Offsets == nil {
			selected = s.Match == nil || s.Match(rec, appended)
		}
		if selected {
			batch, size = append(batch, rec.Clone()), size+len(rec.Value)
		}
		if len(batch) < limit && size < copyBatchBytes {
			return true
		}
		next = rec.Offset + 1
		return false
	})
	return batch, next, err
}

// moveBatch reserves the records that are not in flight, publishes them to the destination, and
// removes the confirmed ones from the queue. It returns how many it removed.
func (op *Operation) moveBatch(ctx context.Context, batch []record.Record) (int64, error) {
	batch, refused := op.reserve(ctx, batch)
	if len(batch) == 0 {
		return 0, refused
	}
	discard := op.from.Discard
	if op.to != nil {
		discard = op.from.DiscardMoved
		batch, refused = op.sendBatch(ctx, batch)
	}
	offsets, sizes := make([]record.Offset, len(batch)), make([]int, len(batch))
	for i := range batch {
		offsets[i], sizes[i] = batch[i].Offset, len(batch[i].Value)
	}
	removed, err := broker.AwaitValueContext(ctx, func(done func(int64, error)) { discard(shard.NoClient, offsets, sizes, done) })
	op.mu.Lock()
	op.done += removed
	op.mu.Unlock()
	if lost := int64(len(batch)) - removed; err == nil && lost > 0 && op.to != nil { // the reservation ended early, or they expired
		err = Errorf(Conflict, "%d messages were copied, but were delivered or dropped before they could be removed from '%s'", lost, op.from.Name())
	}
	return removed, cmp.Or(refused, err)
}

// reserve returns the records that no consumer holds, and counts the others as skipped. If it
// returns any, the queue delivers nothing until the next Discard.
func (op *Operation) reserve(ctx context.Context, batch []record.Record) ([]record.Record, error) {
	if len(batch) == 0 {
		return nil, nil
	}
	offsets := make([]record.Offset, len(batch))
	for i := range batch {
		offsets[i] = batch[i].Offset
	}
	owner := uint64(op.node.Broker().NodeID()) // a node runs one operation per queue
	ready, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { op.from.Reserve(owner, offsets, done) })
	if errors.Is(err, broker.ErrBusy) {
		return nil, errOperationRuns(op.from)
	} else if err != nil {
		return nil, err
	}
	batch = slices.DeleteFunc(batch, func(rec record.Record) bool { return !queues.Covers(ready, rec.Offset) })
	op.mu.Lock()
	defer op.mu.Unlock()
	op.skipped += int64(len(offsets) - len(batch))
	return batch, nil
}

// sendBatch publishes the records up to the first one that is invalid for the destination. It
// returns those that were confirmed, and the first error.
func (op *Operation) sendBatch(ctx context.Context, batch []record.Record) (confirmed []record.Record, failed error) {
	b, rule := op.node.Broker(), writeRuleOf(op.to)
	b.AwaitAccepting(ctx)
	rule.contentKey = nil // a message that the destination skipped as a duplicate would be lost
	var edited []record.Record
	for _, rec := range batch {
		failed = rule.checkKey(rec.Key)
		if failed != nil {
			failed = fmt.Errorf("the message at offset %d: %w", rec.Offset, failed)
			break
		}
		rec.Value, failed = op.editedValue(&rec)
		if failed != nil {
			break
		}
		edited = append(edited, rec)
	}
	outcomes := slices.Repeat([]error{broker.ErrResharded}, len(edited)) // this error means: send the record
	err := untilResharded(ctx, b, op.to.Topic(), func(t *shard.Topic) error {
		var pending sync.WaitGroup
		for i := range edited {
			if errors.Is(outcomes[i], broker.ErrResharded) {
				pending.Add(1)
				rule.publish(b, t, &edited[i], func(_ bool, err error) {
					outcomes[i] = err
					pending.Done()
				})
			}
		}
		pending.Wait()
		if slices.ContainsFunc(outcomes, func(err error) bool { return errors.Is(err, broker.ErrResharded) }) {
			return broker.ErrResharded
		}
		return nil
	})
	for i, outcome := range outcomes {
		err = cmp.Or(err, outcome)
		if outcome == nil {
			confirmed = append(confirmed, batch[i])
		}
	}
	return confirmed, cmp.Or(err, failed)
}

// editedValue returns the value that a record is sent with.
func (op *Operation) editedValue(rec *record.Record) (value []byte, err error) {
	if op.spec.Value != nil {
		return op.spec.Value, nil
	}
	value = rec.Value
	for _, e := range op.spec.Edits {
		if value, err = inspect.Change(e).Apply(value); err != nil {
			return nil, Errorf(Conflict, "the message at offset %d cannot be changed: %w", rec.Offset, err)
		}
	}
	return value, nil
}
