package job

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// forwarder is the part of a runner that empties the task's outboxes at the leader, and retires
// the task of a deleted job. It needs no claim: a target ignores records that it already has.
type forwarder struct {
	outboxes map[record.PartitionID]*outbox
	// deliveringBytes is the size of the deliveries in flight.
	deliveringBytes int
	trim, retire    attempt
}

// outbox is the state of forwarding to one target. It has at most one delivery in flight.
type outbox struct {
	target    jobstate.Target
	partition *shard.Partition
	// confirmed is the offset below which the target is known to have all records.
	confirmed record.Offset
	delivery  attempt
	// limit bounds the records of a delivery. It falls when a target refuses a delivery as a
	// whole, as a queue does that has room for only a part of it.
	limit   int64
	schemas schemaBarrier
	// warned is set once the current refusal is logged.
	warned bool
}

// deliveryBuffers holds the batches that were read from an outbox, and those that the target accepts,
// until the broker has copied the delivery.
type deliveryBuffers struct{ read, accepted []byte }

var deliveryBufferPool = sync.Pool{New: func() any { return new(deliveryBuffers) }}

// outboxBytes returns the size of the task's outboxes.
func (r *runner) outboxBytes() (bytes int64) {
	r.findOutboxes()
	for _, o := range r.outboxes {
		bytes += o.partition.LastReplica().Size()
	}
	return bytes
}

// findOutboxes adds the new outboxes of the task's progress to r.outboxes.
func (r *runner) findOutboxes() {
	if r.progress == nil || len(r.outboxes) == len(r.progress.Outboxes) && !r.progress.Retired {
		return
	}
	if r.outboxes == nil {
		r.outboxes = map[record.PartitionID]*outbox{}
	}
	for _, box := range r.progress.Outboxes {
		if p := r.rt.broker.Jobs.Partition(box.Partition); p != nil && r.outboxes[box.Partition] == nil {
			r.outboxes[box.Partition] = &outbox{target: box.Target, partition: p, limit: math.MaxInt32}
		}
	}
}

// forward starts the deliveries that are due, and has the confirmed records trimmed.
func (r *runner) forward() {
	if !r.leads || r.progress == nil {
		return
	}
	if !r.progress.Retired && r.jobs.Deleted(r.key.Job) {
		r.propose(&r.retire, &jobstate.Retire{Key: r.key, Revision: r.jobs.Revision()})
		return
	}
	r.findOutboxes()
	var confirmed []jobstate.Confirmed
	for _, box := range r.progress.Outboxes {
		o := r.outboxes[box.Partition]
		if o == nil || o.partition.Deleted() {
			continue
		}
		start, end := o.partition.LastReplica().LogStartOffset(), o.partition.LastReplica().HighWatermark()
		if o.target.Partition.Hidden() { // only the records for a deleted feed get here
			o.confirmed = end
		}
		o.confirmed = max(o.confirmed, start)
		if o.confirmed < end && o.delivery.begin(r) {
			r.deliver(o, end)
		}
		if below := min(o.confirmed, end); below > start {
			confirmed = append(confirmed, jobstate.Confirmed{Target: o.target, Offset: below})
		}
	}
	if len(confirmed) > 0 {
		r.propose(&r.trim, &jobstate.Trim{Key: r.key, Confirmed: confirmed})
	}
}

// propose proposes a command to the home shard, unless the attempt must wait.
func (r *runner) propose(a *attempt, cmd jobstate.TaskCommand) {
	if a.begin(r) {
		r.rt.broker.Jobs.Propose(r.home, cmd.AppendTo(nil), func(_ jobstate.Result, err error) {
			r.post(func() { a.end(r, err) })
		})
	}
}

// deliver sends the next records of an outbox, which ends at the given offset.
func (r *runner) deliver(o *outbox, end record.Offset) {
	d := &jobstate.Deliver{
		Sender:    r.key,
		Outbox:    r.rt.broker.Jobs.OutboxName(r.home, o.partition.ID()),
		From:      o.confirmed,
		Target:    o.target,
		BodyBytes: -1,
	}
	buffers := deliveryBufferPool.Get().(*deliveryBuffers)
	defer deliveryBufferPool.Put(buffers)
	sink, err := r.sinkOf(o)
	switch {
	case errors.Is(err, errDeleted):
		o.confirmed = end
		r.fail(err)
	case errors.Is(err, errTrashed):
		r.fail(err)
	case err != nil:
	case !r.mayDeliver():
		err = ErrNotYet
	default:
		err = r.fill(d, o, sink, end, buffers)
	}
	if err != nil {
		r.refused(o, err)
		return
	}
	size, from, records := len(d.Batches.Data), d.From, d.Batches.Records
	r.deliveringBytes += size
	r.rt.broker.Jobs.Deliver(d, func(next record.Offset, err error) {
		r.post(func() {
			r.deliveringBytes -= size
			switch {
			case err == nil && next < from:
				r.refused(o, refusal{fmt.Errorf("%s has lost records %d to %d, which it had confirmed", o.target, next, from-1)})
			case err == nil:
				o.confirmed, o.limit, o.warned = max(o.confirmed, next), min(2*o.limit, math.MaxInt32), false
				o.schemas.passed = false
				o.delivery.end(r, nil)
			case errors.Is(err, broker.ErrResting), errors.Is(err, broker.ErrNoMoreIDs):
				r.refused(o, refusal{fmt.Errorf("the sink %q takes no more records: %w", sink.Topic().Name, err)})
			default:
				if errors.Is(err, broker.ErrRejected) && sink != nil {
					o.limit = max(records/2, 1)
				}
				r.refused(o, err)
			}
		})
	})
}

// sinkOf returns the target partition of an outbox, and nil for an inbox. Errors are those of
// runner.topic.
func (r *runner) sinkOf(o *outbox) (*shard.Partition, error) {
	if o.target.IsInbox() {
		return nil, nil
	}
	if _, err := r.topic(o.target.Topic); err != nil {
		return nil, err
	}
	if p := r.rt.broker.Jobs.Partition(o.target.Partition); p != nil && p.Topic() != nil {
		return p, nil
	}
	return nil, ErrNotYet
}

// refusal is an error of a delivery that will not pass by itself.
type refusal struct{ error }

// refused ends a delivery that has failed. It is repeated in any case, but a refusal also fails
// the job.
func (r *runner) refused(o *outbox, err error) {
	o.delivery.end(r, err)
	if _, lasting := errors.AsType[refusal](err); !lasting {
		return
	}
	o.delivery.notBefore = r.now + errorDelay
	r.fail(err)
	if !o.warned {
		o.warned = true
		r.rt.opts.Logger.Warn("the output of a job cannot be delivered, and is kept", "job", r.key.Job, "error", err)
	}
}

// fill sets a delivery's batches: those of the outbox from d.From on that the sink accepts. sink
// is nil for an inbox. If it returns nil, there is at least one.
func (r *runner) fill(d *jobstate.Deliver, o *outbox, sink *shard.Partition, end record.Offset, buffers *deliveryBuffers) (err error) {
	result := newResult(false)
	defer releaseResult(result)
	if err := o.partition.LastReplica().Read(result, d.From, end, r.deliverySize(), true); err != nil {
		return err
	}
	buffers.read = buffers.read[:0]
	for _, b := range result.Buffers {
		buffers.read = append(buffers.read, b...)
	}
	d.Batches.Data, err = buffers.accepted[:0], ErrNotYet
	for rest := buffers.read; len(rest) > 0; {
		size, malformed := record.Size(rest)
		if malformed != nil || size > len(rest) {
			break
		}
		err = r.addBatch(d, o, sink, rest[:size])
		if err != nil || d.Batches.Records >= o.limit {
			break
		}
		rest = rest[size:]
	}
	buffers.accepted = d.Batches.Data
	if d.Batches.Records > 0 {
		return nil
	}
	return err
}

// addBatch adds the records of a batch that follow those of a delivery, up to o.limit.
func (r *runner) addBatch(d *jobstate.Deliver, o *outbox, sink *shard.Partition, batch []byte) error {
	batch, records, err := cutBatch(batch, d.From+record.Offset(d.Batches.Records), o.limit-d.Batches.Records)
	if err != nil {
		return err
	}
	if sink == nil {
		d.Batches.Data, d.Batches.Records = append(d.Batches.Data, batch...), d.Batches.Records+records
		return nil
	}
	if err := r.checkBatch(o, sink, batch, records); err != nil {
		return err
	}
	if s := sink.Settings(); s != nil && s.Lease != "" || sink.Limited() {
		d.BodyBytes = max(d.BodyBytes, 0)
		err = record.Records(batch, func(r record.Record) error {
			d.BodyBytes += int64(len(r.Value))
			return nil
		})
	}
	if err == nil {
		d.Batches.Data, err = sink.AppendStored(d.Batches.Data, batch, record.LogTime(r.rt.opts.Clock.Now().UnixMilli()))
	}
	if err == nil {
		d.Batches.Records += records
	}
	return err
}

// checkBatch repeats the check for writes, because the sink's settings may have changed since the
// commit. Only a batch of one record is refused permanently; a larger one is first sent in parts.
func (r *runner) checkBatch(o *outbox, sink *shard.Partition, batch []byte, records int64) error {
	err := sink.CheckCopy(batch)
	if err == nil {
		err = sink.CheckSchemas(batch, shard.LocalSchemas)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, shard.ErrSchemaUnconfirmed) && !o.schemas.pass(r):
		return ErrNotYet
	case records > 1:
		o.limit = records / 2
		return ErrNotYet
	}
	o.schemas.passed = false
	return refusal{err}
}

// cutBatch returns a batch with at most limit of the records of an outbox's batch, starting at an
// offset within it, and their number.
func cutBatch(batch []byte, from record.Offset, limit int64) ([]byte, int64, error) {
	h, err := record.ParseHeader(batch)
	switch {
	case err != nil:
		return nil, 0, err
	case from < h.BaseOffset || from > h.LastOffset():
		return nil, 0, refusal{fmt.Errorf("record %d of an outbox is missing", from)}
	case from == h.BaseOffset && int64(h.Count) <= limit:
		return batch, int64(h.Count), nil
	}
	var b record.Builder
	b.Reset(batchTemplate(IsDerived(&h)))
	err = record.Records(batch, func(r record.Record) error {
		if r.Offset >= from && int64(b.Count()) < limit {
			b.Add(r)
		}
		return nil
	})
	if err == nil {
		batch, err = b.Batch()
	}
	return batch, int64(b.Count()), err
}
