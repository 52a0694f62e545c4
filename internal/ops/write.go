package ops

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
)

// A write that meets a split or merge is repeated every reshardRetry, for at most reshardTimeout.
const (
	reshardRetry   = 20 * time.Millisecond
	reshardTimeout = 10 * time.Second
)

// IsKinesis reports whether a partition belongs to a Kinesis stream.
func IsKinesis(x *queues.Queue) bool {
	d, _ := kinesis.DefinitionOf(x.Topic())
	return d != nil
}

// writeRule is what Kinesis and SQS require of the records that ops writes to a topic or queue,
// from any front end.
type writeRule struct {
	name            string
	isKinesis, fifo bool
	// contentKey computes a deduplication key. It is nil without content-based deduplication.
	contentKey func(group, body []byte) [16]byte
}

func writeRuleOf(to *queues.Queue) writeRule {
	w := writeRule{name: to.Name(), isKinesis: IsKinesis(to), fifo: QueueType(to) == apitypes.TypeFIFO}
	if d, _ := sqs.DefinitionOf(to); d != nil && w.fifo {
		w.contentKey = d.ContentKeys()
	}
	return w
}

// NeedsKey reports whether a FIFO queue or a Kinesis stream would refuse a record without a key.
func NeedsKey(q *queues.Queue) bool {
	rule := writeRuleOf(q)
	return rule.checkKey(nil) != nil
}

// checkKey refuses, as Invalid, a key that AWS consumers cannot use. They expect a partition key
// in each Kinesis record, and a message group id in each message of a FIFO queue.
func (w *writeRule) checkKey(key []byte) error {
	rule := awskey.AnyKey
	if w.isKinesis {
		rule = awskey.PartitionKey
	} else if w.fifo {
		rule = awskey.GroupID
	}
	if err := rule.Check(w.name, key); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	return nil
}

// conditions returns the conditions of a batch for a partition of t, given its first record. With
// content-based deduplication, a batch must have only one record.
func (w *writeRule) conditions(t *shard.Topic, partition int32, first *record.Record) (c shard.Conditions) {
	if w.isKinesis {
		c = t.Fence(partition)
	}
	if w.contentKey != nil {
		c.DedupKey = w.contentKey(first.Key, first.Value)
	}
	return c
}

// untilResharded calls write with the newest view of a topic. While write fails with ErrResharded,
// it waits for the split or merge and calls write again, for at most reshardTimeout.
func untilResharded(ctx context.Context, b *broker.Broker, t *shard.Topic, write func(*shard.Topic) error) error {
	for end := time.Now().Add(reshardTimeout); ; {
		if newest := b.Metadata.TopicOf(t.Tenant, t.Name); newest != nil && newest.ID == t.ID {
			t = newest
		}
		err := broker.ErrResharded
		if t.Writable() {
			err = write(t)
		}
		switch {
		case !errors.Is(err, broker.ErrResharded):
			return err
		case time.Now().After(end):
			return Errorf(Unavailable, "writing to '%s': %w; try again later", t.Name, err)
		}
		select {
		case <-time.After(reshardRetry):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// SendRecord writes a record to a queue or topic, without a permission check, and returns once it
// is committed. It reports whether a FIFO queue skipped the record as a duplicate.
func SendRecord(ctx context.Context, b *broker.Broker, to *queues.Queue, rec *record.Record) (duplicate bool, err error) {
	w := writeRuleOf(to)
	if err := w.checkKey(rec.Key); err != nil {
		return false, err
	}
	b.AwaitAccepting(ctx)
	err = untilResharded(ctx, b, to.Topic(), func(t *shard.Topic) (err error) {
		duplicate, err = broker.AwaitValueContext(ctx, func(done func(bool, error)) { w.publish(b, t, rec, done) })
		return err
	})
	return duplicate, err
}

// publish sends a record whose key was checked. It calls done once the record is committed or
// refused; done must not block. publish may wait for the schema registry.
func (w *writeRule) publish(b *broker.Broker, t *shard.Topic, rec *record.Record, done func(duplicate bool, err error)) {
	var batch record.Builder
	batch.Reset(record.Template(record.None))
	batch.Add(*rec)
	encoded, err := batch.AppendTo(nil)
	if err != nil {
		done(false, Errorf(Invalid, "writing a record: %w", err))
		return
	}
	to := b.TargetOf(t, rec)
	if w.isKinesis {
		to = b.QueueOf(t.Partitions[t.KinesisShardOf(rec.Key).Partition])
	}
	b.Queues.Publish(&queues.Publish{
		Batch: encoded, Targets: []*queues.Queue{to}, Schemas: shard.CurrentSchemas, Conditions: w.conditions(t, to.Partition().Number(), rec),
		Info: queues.BatchInfo{Priority: deadletter.PriorityOf(rec, 0), Bytes: int64(len(rec.Value))},
		Done: func(p *queues.Publish) { done(p.Repeat, p.Err) },
	})
}
