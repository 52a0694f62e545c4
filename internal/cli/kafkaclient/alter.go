package kafkaclient

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterTopic changes settings of a topic and puts those that reset names back
// to their defaults; the rest stays. With dryRun the server only says whether
// it would.
func (c *Client) AlterTopic(ctx context.Context, name string, set []Setting, reset []string, dryRun bool) error {
	return c.alter(ctx, kmsg.ConfigResourceTypeTopic, name, set, reset, dryRun)
}

// AlterGroup is AlterTopic for a group.
func (c *Client) AlterGroup(ctx context.Context, name string, set []Setting, reset []string) error {
	return c.alter(ctx, kmsg.ConfigResourceTypeGroupConfig, name, set, reset, false)
}

func (c *Client) alter(ctx context.Context, kind kmsg.ConfigResourceType, name string, set []Setting, reset []string, dryRun bool) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, name
	change := func(name string, value *string, op kmsg.IncrementalAlterConfigOp) {
		f := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		f.Name, f.Value, f.Op = name, value, op
		r.Configs = append(r.Configs, f)
	}
	for _, s := range set {
		change(s.Name, &s.Value, kmsg.IncrementalAlterConfigOpSet)
	}
	for _, name := range reset {
		change(name, nil, kmsg.IncrementalAlterConfigOpDelete)
	}
	req.Resources = append(req.Resources, r)
	return c.onController(ctx, func(controller kmsg.Requestor) error {
		resp, err := req.RequestWith(ctx, controller)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if err := codeError(r.ErrorCode, r.ErrorMessage); err != nil {
				return err
			}
		}
		return nil
	})
}

// GrowTopic raises the number of a topic's partitions to total.
func (c *Client) GrowTopic(ctx context.Context, name string, total int32, dryRun bool) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = int32(c.opts.Timeout / time.Millisecond)
	req.ValidateOnly = dryRun
	t := kmsg.NewCreatePartitionsRequestTopic()
	t.Topic, t.Count = name, total
	req.Topics = append(req.Topics, t)
	return c.onController(ctx, func(controller kmsg.Requestor) error {
		resp, err := req.RequestWith(ctx, controller)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if err := codeError(t.ErrorCode, t.ErrorMessage); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRecords deletes what lies before an offset in each of these partitions
// and returns the first offsets that are kept then. An error is about the
// partitions that are missing from the answer: the others are done.
func (c *Client) DeleteRecords(ctx context.Context, topic Topic, before map[int32]int64) (map[int32]int64, error) {
	d := &deletion{client: c, open: maps.Clone(before), kept: make(map[int32]int64, len(before))}
	err := c.retry(ctx, retriable, func() error {
		var again error
		for leader, numbers := range byLeader(topic.Partitions) {
			if err := d.ask(ctx, leader, topic.Name, numbers); err != nil {
				again = err
			}
		}
		if again != nil {
			if fresh, err := c.Topic(ctx, topic.Name, false); err == nil {
				topic = fresh
			}
		}
		return again
	})
	if d.refused == nil {
		return d.kept, err
	}
	if err != nil {
		return d.kept, fmt.Errorf("%w; %w", d.refused, err)
	}
	return d.kept, d.refused
}

// deletion is the state of one DeleteRecords.
type deletion struct {
	client  *Client
	open    map[int32]int64 // partitions without a final answer
	kept    map[int32]int64
	refused error // of all partitions that were refused
}

// ask sends what is open to one leader. It returns an error only if another try
// can help.
func (d *deletion) ask(ctx context.Context, leader int32, topic string, numbers []int32) error {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = int32(d.client.opts.Timeout / time.Millisecond)
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic = topic
	for _, n := range within(numbers, d.open) {
		p := kmsg.NewDeleteRecordsRequestTopicPartition()
		p.Partition, p.Offset = n, d.open[n]
		t.Partitions = append(t.Partitions, p)
	}
	if len(t.Partitions) == 0 {
		return nil
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, d.client.node(leader))
	if err != nil {
		return err
	}
	var again error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := codeError(p.ErrorCode, nil)
			if err != nil {
				err = fmt.Errorf("partition %d at offset %d: %w", p.Partition, d.open[p.Partition], err)
			}
			switch {
			case err == nil:
				d.kept[p.Partition] = p.LowWatermark
			case retriable(err):
				again = err
				continue
			case d.refused == nil:
				d.refused = err
			default:
				d.refused = fmt.Errorf("%w; %w", d.refused, err)
			}
			delete(d.open, p.Partition)
		}
	}
	return again
}
