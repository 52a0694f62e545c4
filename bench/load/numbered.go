package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// NumberBytes is the number of decimal digits with which a value of Numbered begins.
const NumberBytes = 12

// Numbered is a backlog in partition 0 of an empty topic, queue or stream. A value is its offset,
// followed by letters, so that every protocol can carry it and a reader can check it.
type Numbered struct {
	Addr, Topic string
	Records     int64
	Size        int // bytes of value per record
}

// Result returns the result of writing or reading the whole backlog since the given time.
func (n Numbered) Result(began time.Time) Result {
	return Result{Records: n.Records, Bytes: n.Records * int64(n.Size), Seconds: time.Since(began).Seconds()}
}

// Write writes the backlog with franz-go, as fast as the server takes it. It retries no batch, so any
// refusal is an error.
func (n Numbered) Write(ctx context.Context) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DefaultProduceTopic(n.Topic), kgo.MaxBufferedBytes(32<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(0))
	if err != nil {
		return fmt.Errorf("create a client: %w", err)
	}
	defer c.Close()
	letters := make([]byte, n.Size-NumberBytes)
	for i := range letters {
		letters[i] = 'a' + byte(rand.IntN(26))
	}
	var failed atomic.Pointer[error]
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.CompareAndSwap(nil, &err)
		}
	}
	for i := int64(0); i < n.Records && failed.Load() == nil; i++ {
		c.Produce(ctx, &kgo.Record{Value: append(fmt.Appendf(make([]byte, 0, n.Size), "%0*d", NumberBytes, i), letters...)}, done)
	}
	if err := c.Flush(ctx); err != nil || failed.Load() == nil {
		return err
	}
	return fmt.Errorf("produce: %w", *failed.Load())
}

// Checker returns a function to call with the beginning of each value that is read. It reports
// whether more are to come, and fails for a record that is skipped or repeated.
func (n Numbered) Checker() func(value []byte) (more bool, err error) {
	var next int64
	return func(value []byte) (bool, error) {
		value = value[:min(len(value), NumberBytes)]
		if got, err := strconv.ParseInt(string(value), 10, 64); err != nil || got != next {
			return false, fmt.Errorf("record %d of %s begins with %q", next, n.Topic, value)
		}
		next++
		return next < n.Records, nil
	}
}

// FirstRecord returns how long a consumer that starts at an offset waits for its first record.
func (n Numbered) FirstRecord(offset int64) (time.Duration, error) {
	c, err := dial(n.Addr)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	frame, offsetAt := fetchRequest(n.Topic, 0, 1<<20)
	binary.BigEndian.PutUint64(frame[offsetAt:], uint64(offset))
	for began := time.Now(); time.Since(began) < time.Minute; {
		if _, err := c.Write(frame); err != nil {
			return 0, fmt.Errorf("send: %w", err)
		}
		b, err := c.frame()
		if err == nil {
			b, err = fetched(b, n.Topic)
		}
		if err != nil || len(b) > 0 {
			return time.Since(began), err
		}
	}
	return 0, fmt.Errorf("no record at offset %d of %s after a minute", offset, n.Topic)
}

// AwaitEviction waits until only the bucket has the records in partition 0 of a topic.
func AwaitEviction(ctx context.Context, addr, topic string) error {
	const localStart = -4
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: localStart}},
	}}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < onceLimit; time.Sleep(100 * time.Millisecond) {
		resp := kmsg.NewPtrListOffsetsResponse()
		ends, err := c.endOffsets(topic, 0, 1)
		if err == nil {
			err = c.ask(req, 8, resp)
		}
		if err != nil || resp.Topics[0].Partitions[0].Offset == ends[0] {
			return err
		}
	}
	return errors.Join(fmt.Errorf("the records of %s stay on the local disk", topic), ctx.Err())
}
