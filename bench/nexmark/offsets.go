package nexmark

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// partitions is the number of partitions of every topic.
const partitions = 4

// pollInterval is the time between two looks at offsets.
const pollInterval = 10 * time.Millisecond

// offsets has an offset for each partition of a topic.
type offsets [partitions]int64

// The isolation levels of ListOffsets.
const (
	uncommitted = 0
	committed   = 1
)

// ownTopics returns the job's topics, including those that its engine has created.
func (j *Job) ownTopics(ctx context.Context) (names []string, err error) {
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, j.admin)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	for _, t := range answer.Topics {
		if t.Topic != nil && strings.HasPrefix(*t.Topic, j.topic("")) {
			names = append(names, *t.Topic)
		}
	}
	return names, nil
}

// ends returns the end offsets of topics at an isolation level.
func (j *Job) ends(ctx context.Context, isolation int8, topics ...string) (map[string]offsets, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = isolation
	for _, name := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = name
		for i := range int32(partitions) {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = i, -1
			t.Partitions = append(t.Partitions, p)
		}
		request.Topics = append(request.Topics, t)
	}
	answer, err := request.RequestWith(ctx, j.admin.SeedBrokers()[0])
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	all := map[string]offsets{}
	for _, t := range answer.Topics {
		var ends offsets
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list offsets of %s/%d: %w", t.Topic, p.Partition, err)
			}
			ends[p.Partition] = p.Offset
		}
		all[t.Topic] = ends
	}
	return all, nil
}

// consumed reports whether the group with the job's name has committed all records of topics that
// are written in transactions. The last offset of such a partition is a marker, not a record.
func (j *Job) consumed(ctx context.Context, topics []string) (bool, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = j.name
	answer, err := request.RequestWith(ctx, j.admin)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return false, fmt.Errorf("fetch the offsets of %s: %w", j.name, err)
	}
	ends, err := j.ends(ctx, uncommitted, topics...)
	if err != nil {
		return false, err
	}
	positions := map[string]offsets{}
	for _, t := range answer.Topics {
		var position offsets
		for _, p := range t.Partitions {
			position[p.Partition] = max(0, p.Offset)
		}
		positions[t.Topic] = position
	}
	for topic, end := range ends {
		for p := range end {
			if positions[topic][p] < end[p]-1 {
				return false, nil
			}
		}
	}
	return true, nil
}

// settle returns the end offsets of the results, once the engine is idle and has no open transaction.
func (j *Job) settle(ctx context.Context) (offsets, error) {
	topic := j.topic("results")
	for {
		if err := j.engine.drain(ctx, j); err != nil {
			return offsets{}, err
		}
		for range 50 {
			stable, err := j.ends(ctx, committed, topic)
			if err != nil {
				return offsets{}, err
			}
			ends, err := j.ends(ctx, uncommitted, topic)
			if err != nil || ends[topic] == stable[topic] {
				return ends[topic], err
			}
			time.Sleep(pollInterval)
		}
	}
}
