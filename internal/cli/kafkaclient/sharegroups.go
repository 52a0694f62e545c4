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

// OffsetsOf returns the way to a group's offsets: share groups have requests of their own.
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
	err = s.c.onCoordinator(ctx, group, func(coordinator int32) error {
		resp, err := req.RequestWith(ctx, s.c.node(coordinator))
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
	return s.c.onCoordinator(ctx, group, func(coordinator int32) error {
		resp, err := req.RequestWith(ctx, s.c.node(coordinator))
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

// DeleteOffsets has the group forget a topic.
func (s shareOffsets) DeleteOffsets(ctx context.Context, group string, topic Topic) error {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic.Name}}}
	return s.c.onCoordinator(ctx, group, func(coordinator int32) error {
		resp, err := req.RequestWith(ctx, s.c.node(coordinator))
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
