package kafkaclient

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupOffsets reads and changes the offsets of groups of one type; see the methods of Client.
type GroupOffsets interface {
	Commits(ctx context.Context, group string) ([]Commit, error)
	SeekGroup(ctx context.Context, group string, to map[string]map[int32]int64) error
	DeleteOffsets(ctx context.Context, group string, topic Topic) error
}

// OffsetsOf returns the GroupOffsets for a group's type: share groups use different requests.
func (c *Client) OffsetsOf(g *Group) GroupOffsets {
	if g.Type == "share" {
		return shareOffsets{c}
	}
	return c
}

type shareOffsets struct{ c *Client }

// Commits returns the start offsets, with their lag.
func (s shareOffsets) Commits(ctx context.Context, group string) (all []Commit, err error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	err = s.c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, s.c.kafka)
		if err != nil {
			return err
		}
		all = nil
		for _, g := range resp.Groups {
			err = cmp.Or(err, codeError(g.ErrorCode, g.ErrorMessage))
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					err = cmp.Or(err, codeError(p.ErrorCode, p.ErrorMessage))
					all = append(all, Commit{Topic: t.Topic, Partition: p.Partition, Offset: p.StartOffset, Lag: &p.Lag})
				}
			}
		}
		return err
	})
	return all, err
}

// SeekGroup sets the start offsets.
func (s shareOffsets) SeekGroup(ctx context.Context, group string, to map[string]map[int32]int64) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for topic, offsets := range to {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for n, offset := range offsets {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: n, StartOffset: offset})
		}
		req.Topics = append(req.Topics, t)
	}
	return s.c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, s.c.kafka)
		if err != nil {
			return err
		}
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, codeError(p.ErrorCode, p.ErrorMessage))
			}
		}
		return err
	})
}

// DeleteOffsets deletes the group's state for a topic.
func (s shareOffsets) DeleteOffsets(ctx context.Context, group string, topic Topic) error {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic.Name}}}
	return s.c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, s.c.kafka)
		if err != nil {
			return err
		}
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
		for _, t := range resp.Topics {
			err = cmp.Or(err, codeError(t.ErrorCode, t.ErrorMessage))
		}
		return err
	})
}
