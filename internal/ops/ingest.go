package ops

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// IngestRecord is a record to write, and optionally its partition.
type IngestRecord struct {
	record.Record
	Partition *int32
	// Copied is set for a message that was ready in another queue. It keeps its AMQP priority and
	// expiration, is not delayed, and is exempt from content-based deduplication.
	Copied bool
}

// info returns the terms on which a queue takes the record, without its size.
func (r *IngestRecord) info() (f queues.BatchInfo) {
	if !r.Copied {
		return f
	}
	f.Priority, f.Delay = deadletter.PriorityOf(&r.Record, 0), -1
	var p amqpdata.Properties[route.Table]
	if encoded, _ := r.Headers.Get(record.HeaderAMQPProperties); p.Parse(encoded) == nil && p.Flags&amqpdata.HasExpiration != 0 {
		if ttl, err := strconv.ParseInt(string(p.Expiration), 10, 64); err == nil && 0 <= ttl && ttl <= lease.MaxTime {
			f.Expires, f.TTL = true, ttl
		}
	}
	return f
}

// Ingest writes records to an existing topic, queue or stream, and returns their positions once
// all are committed. It needs write permission, even for an administrator.
//
// A record without a partition goes where Kafka's default partitioner puts its key, or in a
// Kinesis stream where PutRecord does. All records without a key go to one partition.
// If the object's settings refuse any record, none is written
// and the error is Invalid. After an Overloaded or Unavailable error some may be written: a
// repeated call with the same user, records and non-empty idempotencyKey skips those, for five
// minutes. Without an idempotencyKey, a FIFO queue's content-based deduplication applies.
func (o *Operator) Ingest(ctx context.Context, name string, records []IngestRecord, idempotencyKey string) (apitypes.Produced, error) {
	if o.authorizeAsClient(access.Produce, access.Topic, name) != nil {
		return apitypes.Produced{}, Errorf(Denied, "%s has no write permission on '%s' in vhost '%s'", o.Who, name, o.Tenant)
	}
	t := o.broker.Metadata.TopicOf(o.Tenant, name)
	if t == nil && o.Tenant == metadata.DefaultTenant {
		t = o.broker.Metadata.Topic(name)
	}
	if t == nil {
		return apitypes.Produced{}, Errorf(NotFound, "no topic or queue '%s' in vhost '%s': create it first", name, o.Tenant)
	}
	return o.ingest(ctx, t, records, idempotencyKey)
}

// WriteRecords is Ingest without a permission check or an idempotency key.
func WriteRecords(ctx context.Context, b *broker.Broker, to *shard.Topic, records []record.Record) error {
	list := make([]IngestRecord, len(records))
	for i := range records {
		list[i].Record = records[i]
	}
	_, err := (&Operator{broker: b}).ingest(ctx, to, list, "")
	return err
}

func (o *Operator) ingest(ctx context.Context, t *shard.Topic, records []IngestRecord, idempotencyKey string) (apitypes.Produced, error) {
	o.broker.AwaitAccepting(ctx)
	w := &ingestion{
		Operator:       o,
		rule:           writeRuleOf(o.broker.QueueOf(t.Partitions[0])),
		records:        records,
		idempotencyKey: idempotencyKey,
		spread:         rand.Uint32(),
	}
	for i := range records {
		if err := w.rule.checkKey(records[i].Key); err != nil {
			return apitypes.Produced{}, fmt.Errorf("record %d: %w", i+1, err)
		}
		w.pending = append(w.pending, i)
		if records[i].Copied {
			w.rule.contentKey = nil
		}
	}
	if idempotencyKey != "" {
		// A deduplication key is valid only within one partition, so a retry must choose the
		// same partition.
		key := o.deduplicationKey(idempotencyKey, 0, 0)
		w.spread, w.rule.contentKey = binary.BigEndian.Uint32(key[:]), nil
	}
	if err := untilResharded(ctx, o.broker, t, func(t *shard.Topic) error { return w.write(ctx, t) }); err != nil {
		return apitypes.Produced{}, err
	}
	return ingestResult(t.Name, w.answered, len(records))
}

// ingestion is the state of one call of Ingest.
type ingestion struct {
	*Operator
	rule           writeRule
	records        []IngestRecord
	idempotencyKey string
	spread         uint32         // selects the partition for records without a key
	pending        []int          // indexes of the records that have no outcome yet, ascending
	answered       []*ingestBatch // the batches that have an outcome
}

// write sends the pending records. It returns ErrResharded if some of them must be sent again.
func (w *ingestion) write(ctx context.Context, t *shard.Topic) (err error) {
	layouts := []layout{layoutOf(t, w.rule.isKinesis)}
	if w.idempotencyKey != "" && (t.Definition == nil || t.Definition.IsStream()) { // a queue always has one partition
		if layouts, err = recordLayout(ctx, w.broker, t, &layouts[0]); err != nil {
			return err
		}
	}
	last := len(layouts) - 1
	for i := range layouts[:last] {
		if layouts[i].Partitions > len(t.Partitions) { // another node already knows more partitions
			return broker.ErrResharded
		}
		if err := w.send(ctx, t, &layouts[i], true); err != nil && !errors.Is(err, broker.ErrResharded) {
			return err
		}
	}
	return w.send(ctx, t, &layouts[last], false)
}

// neverOpen is a condition that no partition meets. A batch with it is answered if it is a
// duplicate, and otherwise fails with ErrResharded.
var neverOpen = shard.Conditions{Fenced: true, Generation: math.MaxUint32}

// send is write for one layout. With lookUp it stores nothing, and only finds the records that an
// earlier attempt has stored.
func (w *ingestion) send(ctx context.Context, t *shard.Topic, l *layout, lookUp bool) error {
	batches, err := w.pack(t, l)
	if err != nil {
		return err
	}
	answered := make(chan struct{}, len(batches))
	for _, b := range batches {
		p := &b.publish
		p.Targets, p.Client = []*queues.Queue{w.broker.QueueOf(b.partition)}, shard.ClientOf(ctx)
		p.Done = func(*queues.Publish) { answered <- struct{}{} }
		p.Conditions = w.rule.conditions(t, b.partition.Number(), &w.records[b.indexes[0]].Record)
		if lookUp {
			p.Conditions = neverOpen
		}
		if w.idempotencyKey != "" {
			p.Conditions.DedupKey = w.deduplicationKey(w.idempotencyKey, l.ID, b.indexes[0])
		}
		w.broker.Queues.Publish(p)
	}
	for range batches {
		select {
		case <-answered:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	w.pending = nil
	for _, b := range batches {
		if errors.Is(b.publish.Err, broker.ErrResharded) {
			w.pending, err = append(w.pending, b.indexes...), b.publish.Err
		} else {
			w.answered = append(w.answered, b)
		}
	}
	slices.Sort(w.pending)
	return err
}

// deduplicationKey returns the key of one batch of a request. The parameter first is the index
// of the batch's first record in the request. The key includes the user's name, so users cannot
// suppress each other's writes.
func (o *Operator) deduplicationKey(idempotencyKey string, layoutID uint64, first int) [16]byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "http %q %q %d %d", o.Who.Name, idempotencyKey, layoutID, first))
	return [16]byte(sum[:16])
}

// ingestBatch holds records of one request that go to one partition together.
type ingestBatch struct {
	partition *shard.Partition
	indexes   []int // positions of the batch's records in the request
	size      int   // an upper bound of the encoded size, in bytes
	publish   queues.Publish
}

// Upper bounds of the bytes that the encoding adds to a batch, a record and a header.
const (
	batchOverhead  = 61
	recordOverhead = 40
	headerOverhead = 10
)

// pack groups the pending records into batches that fit their partitions' size limits, and passes
// each batch through the write check. With content-based deduplication or a length limit, each
// record gets its own batch.
func (w *ingestion) pack(t *shard.Topic, l *layout) ([]*ingestBatch, error) {
	var batches []*ingestBatch
	open := map[int32]*ingestBatch{}
	for _, i := range w.pending {
		r := &w.records[i]
		number := l.partitionOf(r.Key, w.spread)
		if r.Partition != nil {
			number = *r.Partition
			if number < 0 || int(number) >= len(t.Partitions) {
				return nil, Errorf(Invalid, "record %d: '%s' has no partition %d", i+1, t.Name, number)
			}
		}
		size := recordOverhead + len(r.Key) + len(r.Value)
		for name, value := range r.Headers.All() {
			size += headerOverhead + len(name) + len(value)
		}
		b, info := open[number], r.info()
		if b == nil || b.publish.Info != info || w.rule.contentKey != nil ||
			b.partition.Limited() || b.size+size > b.partition.MaxPublishBytes() {
			b = &ingestBatch{partition: t.Partitions[number], size: batchOverhead}
			b.publish.Info = info
			open[number], batches = b, append(batches, b)
		}
		b.indexes, b.size = append(b.indexes, i), b.size+size
	}
	for _, b := range batches {
		if err := b.encode(w.records); errors.Is(err, broker.ErrUnavailable) || errors.Is(err, broker.ErrClosed) {
			return nil, err
		} else if err != nil {
			return nil, Errorf(Invalid, "%w", err)
		}
	}
	return batches, nil
}

func (b *ingestBatch) encode(records []IngestRecord) (err error) {
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	for _, i := range b.indexes {
		builder.Add(records[i].Record)
		b.publish.Info.Bytes += int64(len(records[i].Value))
	}
	if b.publish.Batch, err = builder.Batch(); err != nil {
		return err
	}
	if err := b.partition.CheckWrite(b.publish.Batch); err != nil {
		return err
	}
	err = b.partition.CheckSchemas(b.publish.Batch, shard.CurrentSchemas)
	if invalid, ok := errors.AsType[*shard.SchemaError](err); ok {
		return fmt.Errorf("%q refuses the write: record %d: %w", b.partition.Topic().Name, b.indexes[invalid.Index]+1, err)
	}
	return err
}

// ingestResult collects the outcomes of batches that have all been answered.
func ingestResult(name string, batches []*ingestBatch, records int) (apitypes.Produced, error) {
	positions := make([]apitypes.ProducedRecord, records)
	for _, b := range batches {
		switch err := b.publish.Err; {
		case errors.Is(err, broker.ErrBusy), errors.Is(err, broker.ErrMemoryLow), errors.Is(err, broker.ErrRejected):
			return apitypes.Produced{}, Errorf(Overloaded, "writing to '%s': %w; try again later", name, err)
		case errors.Is(err, broker.ErrUnknownQueue):
			return apitypes.Produced{}, Errorf(NotFound, "'%s' was deleted during the write", name)
		case err != nil:
			return apitypes.Produced{}, fmt.Errorf("writing to '%s': %w", name, err)
		}
		for n, i := range b.indexes {
			positions[i] = apitypes.ProducedRecord{
				Partition: b.partition.Number(),
				Offset:    int64(b.publish.Base) + int64(n),
				Duplicate: b.publish.Repeat,
			}
		}
	}
	return apitypes.Produced{Records: positions}, nil
}
