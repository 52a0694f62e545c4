package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/record"
)

// exactTimestamps returns the timestamps of records as they are stored. kgo converts them to
// nanoseconds, which overflows after the year 2262: for example, if a producer wrote
// microseconds or nanoseconds where Kafka expects milliseconds.
type exactTimestamps struct {
	client *Client
	topic  Topic
	// stored holds, by offset, the record timestamps from the latest refetch, and partition is
	// the partition that was refetched.
	stored    map[int64]int64
	partition int32
}

// of returns a record's timestamp in ms. A timestamp that overflowed in kgo is almost never a
// whole number of milliseconds; in that case the record's batch is fetched again and decoded by
// this package.
func (e *exactTimestamps) of(ctx context.Context, r *kgo.Record) (int64, error) {
	if r.Timestamp.Nanosecond()%int(time.Millisecond) == 0 {
		return r.Timestamp.UnixMilli(), nil
	}
	if ms, ok := e.stored[r.Offset]; ok && e.partition == r.Partition {
		return ms, nil
	}
	e.stored, e.partition = map[int64]int64{}, r.Partition
	if err := e.client.retry(ctx, retriable, func(ctx context.Context) error { return e.refetch(ctx, r.Offset) }); err != nil {
		return 0, err
	}
	ms, ok := e.stored[r.Offset]
	if !ok {
		return 0, fmt.Errorf("the record at offset %d of partition %d was deleted while it was being read", r.Offset, r.Partition)
	}
	return ms, nil
}

// refetch fetches records from the given offset once, and saves their timestamps in e.stored.
func (e *exactTimestamps) refetch(ctx context.Context, from int64) error {
	current, err := e.client.Topics(ctx, e.topic.Name)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(current[0].Partitions, func(p Partition) bool { return p.Number == e.partition && p.Leader >= 0 })
	if i < 0 {
		return Partition{Number: e.partition}.errLeaderless()
	}
	resp, err := e.client.fetch(ctx, e.topic, current[0].Partitions[i].Leader, map[int32]int64{e.partition: from}, 0)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return err
	}
	p := &resp.Topics[0].Partitions[0]
	if err := codeError(p.ErrorCode, nil); err != nil {
		return err
	}
	err = record.Walk(p.RecordBatches, func(batch []byte, _ record.Header) error {
		return record.Records(batch, func(r record.Record) error {
			e.stored[int64(r.Offset)] = r.Timestamp
			return nil
		})
	})
	if errors.Is(err, record.ErrTruncated) { // a response may end in the middle of a batch
		return nil
	}
	return err
}
