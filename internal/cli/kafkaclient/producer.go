package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// ProducerOptions configures a Producer.
type ProducerOptions struct {
	// Codec compresses the batches.
	Codec record.Codec
	// Acks is -1 (all), 1 or 0. With -1 the producer is idempotent: a retry
	// never writes a record twice.
	Acks int16
	// Partitions, if not empty, lists the only partitions that need a leader.
	Partitions []int32
	// Delivered, if set, is called with the record count of every acknowledged batch.
	Delivered func(count int)
}

// Producer buffers one batch per partition, and sends the batches when one is full or on
// Flush. Records are written in the order of Add. It is not safe for concurrent use.
//
// It sends Produce requests through kgo but does not use kgo's producer, which discards the
// server's explanation of a refused batch and the cause of a delivery timeout.
type Producer struct {
	client *Client
	kafka  *kgo.Client // a separate client, because kgo sets the acks per client
	byKey  kgo.TopicPartitioner
	opts   ProducerOptions
	topic  Topic

	id       int64 // record.NoProducer when not idempotent
	epoch    int16
	open     []openBatch // by partition
	buffered int
	rotation int32 // the partition that records without a key go to now
}

// openBatch holds the unsent records of a partition.
type openBatch struct {
	builder  record.Builder
	sequence int32
}

// sealedBatch is an encoded batch that awaits its acknowledgement.
type sealedBatch struct {
	partition int32
	count     int
	bytes     []byte
}

// NewProducer returns a producer for a topic, which the server may create if it does not
// exist. The caller must close the producer.
func (c *Client) NewProducer(ctx context.Context, topic string, opts ProducerOptions) (*Producer, error) {
	if err := c.checkNewTopic(ctx, topic, opts.Partitions); err != nil {
		return nil, err
	}
	t, err := c.Topic(ctx, topic, true, opts.Partitions...)
	if err != nil {
		return nil, err
	}
	p := &Producer{client: c, opts: opts, topic: t, id: record.NoProducer, epoch: -1, open: make([]openBatch, len(t.Partitions))}
	if opts.Acks == -1 {
		if err := p.identify(ctx); err != nil {
			return nil, err
		}
	}
	for i := range p.open {
		p.reset(&p.open[i])
	}
	p.byKey = kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	acks := map[int16]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}[opts.Acks]
	p.kafka, err = c.open(kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite())
	return p, err
}

// checkNewTopic fails if a topic does not exist, and would be created without one of the needed partitions.
// Any other problem is left to the request that creates it.
func (c *Client) checkNewTopic(ctx context.Context, topic string, needed []int32) error {
	if len(needed) == 0 || slices.Max(needed) == 0 {
		return nil
	}
	if _, err := c.Topics(ctx, topic); codeOf(err) == UnknownTopic {
		answers, _ := c.admin.ValidateCreateTopics(ctx, -1, -1, nil, topic)
		if a, last := answers[topic], slices.Max(needed); a.Err == nil && a.NumPartitions > 0 && a.NumPartitions <= last {
			return &Error{UnknownTopic, fmt.Sprintf("it does not exist, and would be created without partition %d", last)}
		}
	}
	return nil
}

// Close closes the producer's connections. It does not flush.
func (p *Producer) Close() { p.kafka.Close() }

// identify asks for a producer id.
func (p *Producer) identify(ctx context.Context) error {
	return p.client.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, bootstrap{p.client.kafka})
		if err != nil {
			return err
		}
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return codeError(resp.ErrorCode, nil)
	})
}

func (p *Producer) reset(b *openBatch) {
	h := record.Template(p.opts.Codec)
	if p.id != record.NoProducer {
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = p.id, p.epoch, b.sequence
	}
	b.builder.Reset(h)
}

// Partitions returns the number of the topic's partitions.
func (p *Producer) Partitions() int { return len(p.open) }

// Add copies a record into a partition's batch, and flushes if the batch is full. With
// partition -1 the key selects the partition; records without a key go round-robin, one
// batch at a time.
func (p *Producer) Add(ctx context.Context, r record.Record, partition int32) error {
	if partition < 0 {
		partition = p.choose(r.Key)
	}
	if int(partition) >= len(p.open) {
		return fmt.Errorf("it has no partition %d: the last one is %d", partition, len(p.open)-1)
	}
	b := &p.open[partition]
	before := b.builder.Size()
	b.builder.Add(r)
	p.buffered += b.builder.Size() - before
	if b.builder.Size() >= batchBytes || p.buffered >= flushBytes {
		return p.Flush(ctx)
	}
	return nil
}

// choose hashes a key as the Java client does, so that both write it to the same partition.
func (p *Producer) choose(key []byte) int32 {
	if key == nil {
		return p.rotation
	}
	return int32(p.byKey.Partition(&kgo.Record{Key: key}, len(p.open)))
}

// Flush sends everything that was added and returns once all of it is
// acknowledged. After an error the producer must not be used again.
func (p *Producer) Flush(ctx context.Context) error {
	var waiting []sealedBatch
	for i := range p.open {
		b := &p.open[i]
		n := b.builder.Count()
		if n == 0 {
			continue
		}
		bytes, err := b.builder.AppendTo(nil)
		if err != nil {
			return fmt.Errorf("building a batch: %w", err)
		}
		waiting = append(waiting, sealedBatch{int32(i), n, bytes})
		b.sequence = record.AddSequence(b.sequence, int32(n))
		p.reset(b)
	}
	p.buffered = 0
	p.rotation = (p.rotation + 1) % int32(len(p.open))
	var failed int32
	err := p.client.retry(ctx, retriable, func(ctx context.Context) (err error) {
		waiting, failed, err = p.send(ctx, waiting)
		if err != nil && retriable(err) {
			if fresh, err := p.client.Topic(ctx, p.topic.Name, false, p.opts.Partitions...); err == nil && len(fresh.Partitions) >= len(p.open) {
				p.topic = fresh
			}
		}
		return err
	})
	if _, outage := errors.AsType[*UnavailableError](err); err == nil || outage {
		return err
	}
	return fmt.Errorf("partition %d: %w", failed, err)
}

// send writes batches to their leaders and returns the unacknowledged batches, with the
// partition and the error of one of them. The error is non-retriable if any batch failed
// with a non-retriable error.
func (p *Producer) send(ctx context.Context, batches []sealedBatch) (left []sealedBatch, failed int32, first error) {
	byNode := map[int32][]sealedBatch{}
	for _, b := range batches {
		leader := p.topic.Partitions[b.partition].Leader
		byNode[leader] = append(byNode[leader], b)
	}
	for leader, batches := range byNode {
		outcomes, err := p.produce(ctx, leader, batches)
		for _, b := range batches {
			reason := err
			if err == nil {
				reason = outcomes[b.partition]
			}
			if reason != nil {
				left = append(left, b)
				if first == nil || !retriable(reason) && !timedOut(reason) {
					failed, first = b.partition, reason
				}
				continue
			}
			if p.opts.Delivered != nil {
				p.opts.Delivered(b.count)
			}
		}
	}
	return left, failed, first
}

// produce sends batches to one leader and returns the error of each partition, nil on success.
func (p *Producer) produce(ctx context.Context, leader int32, batches []sealedBatch) (map[int32]error, error) {
	if leader < 0 {
		return nil, LeaderNotAvailable.Err()
	}
	req := kmsg.NewPtrProduceRequest()
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = p.topic.Name, p.topic.ID
	for _, b := range batches {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = b.partition, b.bytes
		t.Partitions = append(t.Partitions, part)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, p.kafka.Broker(int(leader)))
	if err != nil {
		return nil, translate(err)
	}
	outcomes := map[int32]error{}
	if p.opts.Acks == 0 {
		return outcomes, nil
	}
	for _, b := range batches {
		outcomes[b.partition] = &connectionError{err: errors.New("the response omits the partition")}
	}
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			outcomes[part.Partition] = codeError(part.ErrorCode, part.ErrorMessage)
			if Code(part.ErrorCode) == DuplicateSequence { // an earlier attempt succeeded
				outcomes[part.Partition] = nil
			}
		}
	}
	return outcomes, nil
}
