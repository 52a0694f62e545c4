package kafkaclient

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// CreateTopic creates a topic. With -1 for partitions or replicas the server uses its
// default. With dryRun the server only validates the request.
func (c *Client) CreateTopic(ctx context.Context, name string, partitions int32, replicas int16, settings []Setting, dryRun bool) error {
	configs := map[string]*string{}
	for _, s := range settings {
		configs[s.Name] = &s.Value
	}
	create := c.admin.CreateTopics
	if dryRun {
		create = c.admin.ValidateCreateTopics
	}
	return c.retry(ctx, retriableIfExists, func(ctx context.Context) error {
		results, err := create(ctx, partitions, replicas, configs, name)
		return cmp.Or(err, withMessage(results[name].Err, results[name].ErrMessage))
	})
}

// DeleteTopic deletes a topic and its records. The result is nil unless the server says that the topic went to its trash.
func (c *Client) DeleteTopic(ctx context.Context, name string) (trash *apitypes.InTrash, err error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	req.TimeoutMillis = int32(c.opts.requestTimeout().Milliseconds())
	wire.AskAboutTrash(&req.UnknownTags)
	err = c.retry(ctx, retriableIfExists, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 {
			return fmt.Errorf("the response has %d topics in place of one", len(resp.Topics))
		}
		answer := &resp.Topics[0]
		if id, until, ok := wire.TrashedIn(&answer.UnknownTags); ok {
			trash = apitypes.NewInTrash(uint64(id), time.UnixMilli(until))
		}
		return withMessage(kerr.ErrorForCode(answer.ErrorCode), *cmp.Or(answer.ErrorMessage, new("")))
	})
	return trash, err
}

// GrowTopic raises the number of a topic's partitions to total.
func (c *Client) GrowTopic(ctx context.Context, name string, total int32, dryRun bool) error {
	grow := c.admin.UpdatePartitions
	if dryRun {
		grow = c.admin.ValidateUpdatePartitions
	}
	return c.retry(ctx, retriableIfExists, func(ctx context.Context) error {
		results, err := grow(ctx, int(total), name)
		return cmp.Or(err, withMessage(results[name].Err, results[name].ErrMessage))
	})
}

// Special timestamps for Offsets.
const (
	AtEnd   int64 = -1 // the offset after the last record
	AtStart int64 = -2 // the log start offset
)

// Offsets returns, by partition, the offset of the first record whose timestamp (ms) is at
// least ts, or the high watermark if there is no such record. ts may also be AtStart or AtEnd.
func (c *Client) Offsets(ctx context.Context, topic Topic, ts int64) (map[int32]int64, error) {
	if topic.partial {
		return c.listOffsets(ctx, topic.Name, topic.Partitions, ts)
	}
	found := make(map[int32]int64, len(topic.Partitions))
	err := c.retry(ctx, retriable, func(ctx context.Context) (err error) {
		var listed kadm.ListedOffsets
		if ts == AtEnd && c.opts.ReadCommitted {
			listed, err = c.admin.ListCommittedOffsets(ctx, topic.Name)
		} else {
			listed, err = c.admin.ListOffsetsAfterMilli(ctx, ts, topic.Name)
		}
		for n, o := range listed[topic.Name] {
			if o.Err == nil {
				found[n] = o.Offset
			}
		}
		return cmp.Or(err, listed.Error())
	})
	return found, err
}

// LedOffsets is Offsets for only those partitions that have a leader in the given topic.
func (c *Client) LedOffsets(ctx context.Context, topic Topic, ts int64) (map[int32]int64, error) {
	if !slices.ContainsFunc(topic.Partitions, Partition.Leaderless) {
		return c.Offsets(ctx, topic, ts)
	}
	return c.listOffsets(ctx, topic.Name, slices.DeleteFunc(slices.Clone(topic.Partitions), Partition.Leaderless), ts)
}

// listOffsets is Offsets for some partitions. Unlike kadm, it does not ask the leaders of the others.
func (c *Client) listOffsets(ctx context.Context, topic string, partitions []Partition, ts int64) (map[int32]int64, error) {
	req, found := kmsg.NewPtrListOffsetsRequest(), map[int32]int64{}
	if len(partitions) == 0 {
		return found, nil
	}
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	if ts == AtEnd && c.opts.ReadCommitted {
		req.IsolationLevel = 1
	}
	for _, p := range partitions {
		one := kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp = p.Number, ts
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, one)
	}
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				found[p.Partition], err = p.Offset, cmp.Or(err, codeError(p.ErrorCode, nil))
			}
		}
		return err
	})
	if err != nil || ts < 0 {
		return found, err
	}
	older := slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { return found[p.Number] >= 0 })
	ends, err := c.listOffsets(ctx, topic, older, AtEnd)
	maps.Copy(found, ends)
	return found, err
}

// DeleteRecords deletes the records before the given offset in each partition, and returns
// the new log start offsets. After an error, the result holds the partitions that succeeded.
func (c *Client) DeleteRecords(ctx context.Context, topic Topic, before map[int32]int64) (map[int32]int64, error) {
	pending := adminOffsets(map[string]map[int32]int64{topic.Name: before})
	starts := make(map[int32]int64, len(before))
	var refused error
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		results, again := c.admin.DeleteRecords(ctx, pending)
		for _, r := range results.Sorted() {
			if r.Err == nil {
				starts[r.Partition] = r.LowWatermark
			} else if err := partitionError(r.Partition, before[r.Partition], r.Err); retriable(err) {
				again = err
				continue
			} else {
				refused = both(refused, err)
			}
			pending.Delete(topic.Name, r.Partition)
		}
		return again
	})
	return starts, both(refused, err)
}

// adminOffsets converts offsets by topic and partition to kadm's type.
func adminOffsets(offsets map[string]map[int32]int64) (all kadm.Offsets) {
	for topic, partitions := range offsets {
		for n, offset := range partitions {
			all.AddOffset(topic, n, offset, -1)
		}
	}
	return all
}

func partitionError(partition int32, offset int64, err error) error {
	return fmt.Errorf("partition %d at offset %d: %w", partition, offset, translate(err))
}

// both joins two errors on one line. Either may be nil.
func both(a, b error) error {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return fmt.Errorf("%w; %w", a, b)
}
