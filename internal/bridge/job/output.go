package job

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Output gathers a commit's records for one target: a partition of a sink, or the inbox of
// another task. The target receives each committed record once, in the order of the calls of Add.
type Output struct {
	env    *Env
	target jobstate.Target
	// partition is nil for an inbox and for the changelog.
	partition *shard.Partition

	// batches holds the finished batches of the commit, and builder the last one.
	batches []byte
	builder record.Builder
	// builderBytes is the largest size that builder has had.
	builderBytes int
	// direct and batchLimit are set by a commit's first record.
	direct     bool
	batchLimit int
	// derived is set by MarkDerived.
	derived bool
	// codec is set by Compress.
	codec record.Codec
}

// Compress makes the output compress its batches as a producer would, so that the topic's limit applies to
// their compressed size. It has no effect on a queue.
func (o *Output) Compress(codec record.Codec) { o.codec = codec }

// compressed returns a batch with the output's codec, unless that makes it no smaller. A topic that has its own
// compression.type compresses its batches itself, so only one that is too large without that is changed.
func (o *Output) compressed(batch []byte) ([]byte, error) {
	if o.codec == record.None || o.partition == nil {
		return batch, nil
	}
	s, codec := o.partition.Settings(), o.codec
	if t := o.partition.Topic(); s == nil && t != nil { // this node has no replica
		s = t.Settings
	}
	switch {
	case s == nil || s.Lease != "" || s.Recompress && len(batch) <= o.partition.MaxPublishBytes():
		return batch, nil
	case s.Recompress:
		codec = s.Codec
	}
	smaller, err := record.Recompress(nil, batch, codec, codec.DefaultLevel())
	if err != nil || len(smaller) >= len(batch) {
		return batch, err
	}
	return smaller, nil
}

// checkCompressed is Partition.CheckRecord for a record that is too large without compression.
func (o *Output) checkCompressed(r *record.Record) error {
	scratch := &o.env.scratch
	scratch.Reset(record.Template(record.None))
	scratch.Add(*r)
	batch, err := scratch.Batch()
	if err == nil {
		batch, err = o.compressed(batch)
	}
	if err == nil {
		err = o.partition.CheckCopy(batch)
	}
	if err != nil {
		return err
	}
	return o.partition.CheckSchemas(batch, shard.LocalSchemas)
}

// MarkDerived marks the output's batches as results that a later job may replace: see IsDerived. It must be
// called before Add.
func (o *Output) MarkDerived() { o.derived = true }

// IsDerived reports whether a stored batch is from an Output with MarkDerived.
func IsDerived(h *record.Header) bool { return shard.IsDerived(h) }

// batchTemplate returns the header with which a batch of output starts.
func batchTemplate(derived bool) record.Header {
	h := record.Template(record.None)
	if derived {
		h.ProducerEpoch = shard.DerivedEpoch
	}
	return h
}

// Check returns why the target would refuse a record, or nil: its size, its age, a missing
// key in a compacted topic, or schema validation (ADR 35). Such a record is a bad record of the
// task. ErrNotYet means that the answer needs a newer schema registry: the task must leave its
// input record unconsumed, and another step is certain.
func (o *Output) Check(r *record.Record) error {
	if size := r.MaxSize(); size > MaxRecordBytes {
		return fmt.Errorf("%w: the record has %d bytes, and a job may write %d", broker.ErrTooLarge, size, MaxRecordBytes)
	}
	if o.partition == nil {
		return nil
	}
	if !o.derived {
		if err := o.partition.CaptureRefusal(); err != nil {
			return err
		}
	}
	e := o.env
	err := o.partition.CheckRecord(r, e.stepTime, &e.scratch)
	if o.codec != record.None && errors.Is(err, broker.ErrTooLarge) {
		err = o.checkCompressed(r)
	}
	if err != nil && errors.Is(err, shard.ErrSchemaUnconfirmed) && !e.schemas.pass(e.runner) {
		return ErrNotYet
	}
	return err
}

// Add copies a record into the commit, or returns the error of Check and adds nothing. r.Offset is
// ignored. It allocates only while its buffers grow.
func (o *Output) Add(r *record.Record) error {
	if err := o.Check(r); err != nil {
		return err
	}
	switch {
	case o.builder.Count() == 0 && len(o.batches) == 0:
		o.begin()
	case o.builder.Size()+r.MaxSize() > o.batchLimit:
		o.endBatch()
	}
	before := o.builder.Size()
	o.builder.Add(*r)
	o.env.bytes += o.builder.Size() - before
	return nil
}

// begin prepares for the first record of a commit.
func (o *Output) begin() {
	o.env.touch()
	o.builder.Reset(batchTemplate(o.derived))
	o.direct, o.batchLimit = o.target.Shard == o.env.runner.home, batchBytes
	if p := o.partition; p != nil {
		s := p.Settings()
		o.direct = o.direct && s != nil && s.Lease == "" && !p.Limited()
		o.batchLimit = min(batchBytes, p.MaxPublishBytes())
	}
}

// endBatch moves the builder's records to o.batches.
func (o *Output) endBatch() {
	if o.builder.Count() == 0 {
		return
	}
	batch, err := o.builder.Batch()
	o.builderBytes = max(o.builderBytes, len(batch))
	if err == nil {
		batch, err = o.compressed(batch)
	}
	o.batches = withRoom(o.batches, len(batch))
	switch {
	case err != nil:
	case o.direct && o.partition != nil:
		o.batches, err = o.partition.AppendStored(o.batches, batch, o.env.stepTime)
	default:
		o.batches = append(o.batches, batch...)
	}
	if err != nil {
		o.env.broken = fmt.Errorf("building a batch: %w", err)
	}
	o.builder.Reset(batchTemplate(o.derived))
}

// withRoom returns a buffer that can take n more bytes. It leaves room for more than append does, which
// would copy a large buffer again for each batch.
func withRoom(buffer []byte, n int) []byte {
	if n <= cap(buffer)-len(buffer) {
		return buffer
	}
	spare := (len(buffer) + min(n, DefaultCommitBytes)) / 2 // a huge record is seldom followed by more
	return append(make([]byte, 0, len(buffer)+n+spare), buffer...)
}

// take returns the commit's batches, which are valid until the next Add.
func (o *Output) take() []byte {
	o.endBatch()
	batches := o.batches
	o.batches = o.batches[:0]
	return batches
}

// bufferBytes is Task.Memory for the buffers of one output.
func (o *Output) bufferBytes(free bool) int {
	if o.builder.Count() > 0 {
		o.builderBytes = max(o.builderBytes, o.builder.Size())
	} else if free && len(o.batches) == 0 {
		o.batches, o.builder, o.builderBytes = nil, record.Builder{}, 0
	}
	return cap(o.batches) + o.builderBytes
}

// schemaBarrier passes the metadata group's read barrier before a schema id is called unknown.
type schemaBarrier struct {
	attempt
	// passed is set for one step or delivery after the barrier.
	passed bool
}

// pass reports whether the barrier was just passed. If not, it starts the barrier, and a later turn
// is certain.
func (b *schemaBarrier) pass(r *runner) bool {
	if !b.passed && b.begin(r) {
		r.rt.Ask(CurrentDefinitions{}, func(_ Answer, err error) {
			r.post(func() {
				b.end(r, err)
				b.passed = err == nil
			})
		})
	}
	return b.passed
}

// Changelog is a compacted hidden partition that holds a task's state. As an Input it returns the
// committed records, starting at the log start offset when the task is opened. Reading it
// commits nothing, and its growth causes no step. It is read even under back-pressure.
type Changelog struct {
	Input
	out Output
	end record.Offset
}

// Put adds a record to the commit, copying key and value. The key must not be nil. A nil value is
// a tombstone, which is kept for jobs.TombstoneAge. Error: ErrTooLarge above MaxRecordBytes.
func (c *Changelog) Put(key, value []byte) error {
	if key == nil {
		return errors.New("a record of a changelog needs a key")
	}
	r := record.Record{Timestamp: int64(c.out.env.stepTime), Key: key, Value: value}
	err := c.out.Add(&r)
	if err == nil {
		c.end++
	}
	return err
}

// Written returns the offset that the next Put gets. In Checkpoint, after the last Put, it is the
// End that the changelog will have when Committed is called.
func (c *Changelog) Written() record.Offset { return c.end }

// Trim deletes all records below an offset, at most Written, in the commit. Keys whose latest
// record is among them disappear without a tombstone.
func (c *Changelog) Trim(below record.Offset) {
	if e := c.out.env; below > e.commit.ChangelogStart {
		e.commit.ChangelogStart = min(below, c.end)
		e.touch()
	}
}
