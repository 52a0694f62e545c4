package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeShareGroupOffsets, key 90, versions 0-1.
//
// Returns share groups' start offsets, -1 for a partition that they have not read, and from
// version 1 their lag (KIP-1226). Without a list of topics it covers all that the caller may
// describe. Any node answers.

type (
	sharedTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	sharedPartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

func describeShareGroupOffsets(c *call, req *kmsg.DescribeShareGroupOffsetsRequest) {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	go func() { // one group at a time, since each asks every shard
		for _, g := range req.Groups {
			resp.Groups = append(resp.Groups, c.shareGroupOffsets(&g))
		}
		c.reply(resp)
	}()
}

// shareGroupOffsets waits for the offsets of one group.
func (c *call) shareGroupOffsets(g *kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	answer := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
	if !c.allows(access.Describe, access.Group, g.GroupID) {
		answer.ErrorCode = errGroupAuthorizationFailed
		return answer
	}
	found, err := broker.AwaitValue(func(done func([]sharegroups.Offset, error)) {
		c.server.opts.Broker.ShareGroups.ShareOffsets(g.GroupID, done)
	})
	if err != nil {
		answer.ErrorCode, answer.ErrorMessage = coordinatorCode(err), messageOf(err)
		return answer
	}
	if g.Topics == nil {
		answer.Topics = c.allShareOffsets(found)
	}
	for _, t := range g.Topics {
		answer.Topics = append(answer.Topics, c.namedShareOffsets(found, t.Topic, t.Partitions))
	}
	return answer
}

func (c *call) allShareOffsets(found []sharegroups.Offset) (topics []sharedTopic) {
	for i, o := range found {
		if i == 0 || o.Topic.UUID != found[i-1].Topic.UUID {
			topics = append(topics, sharedTopic{Topic: o.Topic.Name, TopicID: o.Topic.UUID})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, shareOffset(&o))
	}
	return slices.DeleteFunc(topics, func(t sharedTopic) bool { return !c.may(access.Describe, access.Topic, t.Topic) })
}

func (c *call) namedShareOffsets(found []sharegroups.Offset, name string, numbers []int32) sharedTopic {
	answer := sharedTopic{Topic: name}
	allowed := c.allows(access.Describe, access.Topic, name)
	if t := c.server.opts.Broker.Metadata.Topic(name); t != nil && allowed {
		answer.TopicID = t.UUID
	}
	for _, number := range numbers {
		p := sharedPartition{Partition: number, StartOffset: -1, LeaderEpoch: -1, Lag: -1}
		i, read := slices.BinarySearchFunc(found, number, func(o sharegroups.Offset, number int32) int {
			return cmp.Or(cmp.Compare(o.Topic.Name, name), cmp.Compare(o.Partition.Number(), number))
		})
		if !allowed {
			p.ErrorCode = errTopicAuthorizationFailed
		} else if read {
			p = shareOffset(&found[i])
		}
		answer.Partitions = append(answer.Partitions, p)
	}
	return answer
}

func shareOffset(o *sharegroups.Offset) sharedPartition {
	return sharedPartition{Partition: o.Partition.Number(), StartOffset: int64(o.Start), LeaderEpoch: int32(o.Partition.Epoch()), Lag: o.Lag}
}
