package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Copy is a topic that something copies from one server to another.
type Copy struct {
	Source, Target, Topic string
	Partitions            int
	// Size is the number of bytes of a value, at least 8.
	Size int
}

const (
	// copyBatchBytes is the size of a backlog's batches, which is the default of Java's producer.
	copyBatchBytes = 16 << 10
	// copyPollTime is the pause between two looks at the target's end offsets.
	copyPollTime = 10 * time.Millisecond
)

// Fill writes about the given number of bytes to the source.
func (c Copy) Fill(ctx context.Context, bytes int) (Result, error) {
	return Produce{
		Addr: c.Source, Topic: c.Topic, Partitions: c.Partitions, Connections: c.Partitions, InFlight: 16,
		Records: copyBatchBytes / c.Size, Size: c.Size, Requests: max(1, bytes/copyBatchBytes/c.Partitions),
	}.Run(ctx, func() {}, func() {})
}

// Await returns when the target has as many records as the source. The target's topic need not exist yet.
func (c Copy) Await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, onceLimit)
	defer cancel()
	source, err := dial(c.Source)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	target, err := dial(c.Target)
	if err != nil {
		return err
	}
	defer func() { _ = target.Close() }()
	want, err := source.endOffsets(c.Topic, 0, int32(c.Partitions))
	if err != nil {
		return err
	}
	for ; ; time.Sleep(copyPollTime) {
		got, err := target.endOffsets(c.Topic, 0, int32(c.Partitions))
		if err == nil && slices.Equal(got, want) {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(fmt.Errorf("the copy ends at %v, and its source at %v: %w", got, want, ctx.Err()), err)
		}
	}
}

// Follow writes records to the source at a rate per second, and reads them at the target. The latency
// runs from a record's scheduled time until it is read. The copy must be complete at the start.
func (c Copy) Follow(ctx context.Context, rate int, warmup, duration time.Duration, onCount, onEnd func()) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, warmup+duration+time.Minute)
	defer cancel()
	producer, consumer, err := c.clients()
	if err != nil {
		return Result{}, err
	}
	defer producer.Close()
	defer consumer.Close()
	start, total := time.Now(), int(float64(rate)*(warmup+duration).Seconds())
	finish := timed(false, warmup, duration, onCount, onEnd)
	go func() {
		for i := 0; i < total && ctx.Err() == nil; i++ {
			due := time.Duration(i) * time.Second / time.Duration(rate)
			time.Sleep(time.Until(start.Add(due.Truncate(time.Millisecond))))
			value := make([]byte, c.Size)
			binary.BigEndian.PutUint64(value, uint64(due.Truncate(time.Millisecond)))
			producer.Produce(ctx, &kgo.Record{Topic: c.Topic, Partition: int32(i % c.Partitions), Value: value}, nil)
		}
	}()
	latency, r := NewHistogram(), Result{}
	for read := 0; read < total; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return r, fmt.Errorf("after %d of %d records: %w", read, total, err)
		}
		now := time.Since(start)
		for rec := range fetches.RecordsAll() {
			if due := time.Duration(binary.BigEndian.Uint64(rec.Value)); due >= warmup {
				Record(latency, now-due)
				r.Records++
			}
			read++
		}
	}
	r.Bytes, r.Seconds, r.Latency = r.Records*int64(c.Size), finish(), Summarize(latency)
	return r, nil
}

// clients returns a producer that ignores the address that the source advertises, and a consumer at
// the target's end.
func (c Copy) clients() (producer, consumer *kgo.Client, err error) {
	target, err := dial(c.Target)
	if err != nil {
		return nil, nil, err
	}
	ends, err := target.endOffsets(c.Topic, 0, int32(c.Partitions))
	if err = errors.Join(err, target.Close()); err != nil {
		return nil, nil, err
	}
	offsets := map[int32]kgo.Offset{}
	for p, end := range ends {
		offsets[int32(p)] = kgo.NewOffset().At(end)
	}
	consumer, err = kgo.NewClient(kgo.SeedBrokers(c.Target), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.Topic: offsets}))
	if err != nil {
		return nil, nil, err
	}
	producer, err = kgo.NewClient(kgo.SeedBrokers(c.Source), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, c.Source)
		}))
	if err != nil {
		consumer.Close()
	}
	return producer, consumer, err
}
