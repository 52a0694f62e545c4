package ops

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
)

// A job copies at most copyBatch messages at a time, and ends a batch after copyBatchBytes of values.
const (
	copyBatch      = 500
	copyBatchBytes = 8 << 20
)

// copyMessages processes the queue in batches. With a rate limit, each batch holds the messages
// allowed in a tenth of a second.
func (j *Job) copyMessages(ctx context.Context) error {
	s, left := &j.spec, cmp.Or(j.spec.Max, math.MaxInt64)
	for next := record.Offset(0); next < j.end && left > 0; {
		if on, err := j.proceed(ctx); !on {
			return err
		}
		began, limit := time.Now(), min(copyBatch, left)
		if s.Rate > 0 {
			limit = min(limit, max(s.Rate/10, 1))
		}
		var batch []record.Record
		var err error
		if batch, next, err = j.selectBatch(ctx, next, int(limit)); err != nil {
			return err
		}
		if err := j.moveBatch(ctx, batch); err != nil {
			return err
		}
		if left -= int64(len(batch)); s.Rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(len(batch)) * time.Second / time.Duration(s.Rate))))
		}
	}
	return nil
}

// selectBatch returns up to limit records that the job selects, starting at the given offset.
// It also returns the offset at which to continue.
func (j *Job) selectBatch(ctx context.Context, from record.Offset, limit int) (batch []record.Record, next record.Offset, err error) {
	s, end, size := &j.spec, j.end, 0
	if n := len(s.Offsets); n > 0 {
		from, end = max(from, s.Offsets[0]), min(end, s.Offsets[n-1]+1)
	}
	next = j.end
	err = inspect.Waiting(ctx, j.from, from, end, func(rec *record.Record, appended int64) bool {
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

// moveBatch publishes records to the destination, and removes the confirmed ones from the queue.
func (j *Job) moveBatch(ctx context.Context, batch []record.Record) error {
	var refused error
	if j.to != nil {
		batch, refused = j.sendBatch(batch)
	}
	if len(batch) == 0 {
		return refused
	}
	offsets, sizes := make([]record.Offset, len(batch)), make([]int, len(batch))
	for i := range batch {
		offsets[i], sizes[i] = batch[i].Offset, len(batch[i].Value)
	}
	removed, err := broker.AwaitValueContext(ctx, func(done func(int64, error)) { j.from.Discard(offsets, sizes, done) })
	j.mu.Lock()
	j.done += removed
	j.mu.Unlock()
	switch held := int64(len(batch)) - removed; {
	case err != nil || held == 0:
		return cmp.Or(refused, err)
	case j.to == nil:
		return Errorf(Conflict, "a consumer holds %d of the messages: close its connection first", held)
	default:
		return Errorf(Conflict, "a consumer holds %d of the messages, so they were copied but not removed: close its connection first", held)
	}
}

// sendBatch publishes the records. It returns those that were confirmed, and the first error.
func (j *Job) sendBatch(batch []record.Record) (confirmed []record.Record, failed error) {
	errs := make([]error, 0, len(batch))
	var pending sync.WaitGroup
	for i, rec := range batch {
		if rec.Value, failed = j.editedValue(&rec); failed != nil {
			break
		}
		errs = append(errs, nil)
		outcome := &errs[i]
		pending.Add(1)
		PublishRecord(j.node.Broker(), j.to, &rec, func(err error) {
			*outcome = err
			pending.Done()
		})
	}
	pending.Wait()
	for i, err := range errs {
		if failed = cmp.Or(failed, err); err == nil {
			confirmed = append(confirmed, batch[i])
		}
	}
	return confirmed, failed
}

// editedValue returns the value that a record is sent with.
func (j *Job) editedValue(rec *record.Record) (value []byte, err error) {
	if j.spec.Value != nil {
		return j.spec.Value, nil
	}
	value = rec.Value
	for _, e := range j.spec.Edits {
		if value, err = inspect.Change(e).Apply(value); err != nil {
			return nil, Errorf(Conflict, "the message at offset %d cannot be changed: %w", rec.Offset, err)
		}
	}
	return value, nil
}

// PublishRecord sends a record to a queue or topic, without a permission check. It calls done once
// the record is committed or refused; done must not block. It may wait for the schema registry.
func PublishRecord(b *broker.Broker, to *queues.Queue, rec *record.Record, done func(error)) {
	var batch record.Builder
	batch.Reset(record.Template(record.None))
	batch.Add(*rec)
	bytes, err := batch.AppendTo(nil)
	if err != nil {
		done(Errorf(Invalid, "writing a record: %w", err))
		return
	}
	b.Queues.Publish(&queues.Publish{
		Batch: bytes, Targets: []*queues.Queue{b.TargetOf(to, rec)}, Schemas: shard.CurrentSchemas,
		Info: queues.BatchInfo{Priority: deadletter.PriorityOf(rec, 0), Bytes: int64(len(rec.Value))},
		Done: func(p *queues.Publish) { done(p.Err) },
	})
}
