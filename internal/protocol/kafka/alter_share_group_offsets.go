package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// AlterShareGroupOffsets, key 91, version 0.
//
// Resets an empty share group to the given offsets and clears its delivery counts. A missing
// group is created. An offset outside the log is clamped to it. A partition gets
// POLICY_VIOLATION if the reset would skip dead letters that have not been sent.

// shareReset is one partition to reset.
type shareReset struct {
	partition *shard.Partition
	start     record.Offset
	answer    *kmsg.AlterShareGroupOffsetsResponseTopicPartition
}

func alterShareGroupOffsets(c *call, req *kmsg.AlterShareGroupOffsetsRequest) {
	if !c.allows(access.Consume, access.Group, req.GroupID) {
		c.reply(&kmsg.AlterShareGroupOffsetsResponse{ErrorCode: errGroupAuthorizationFailed})
		return
	}
	b, resp := c.server.opts.Broker, kmsg.NewPtrAlterShareGroupOffsetsResponse()
	var resets []shareReset
	for _, rt := range req.Topics {
		t := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: rt.Topic}
		t.Partitions = make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(rt.Partitions))
		for i, rp := range rt.Partitions {
			p, refused := c.find(access.Consume, rt.Topic, rp.Partition)
			if p != nil && rp.StartOffset < 0 {
				refused = errInvalidRequest
			}
			t.Partitions[i].Partition, t.Partitions[i].ErrorCode = rp.Partition, refused
			if refused == errNone {
				t.TopicID = p.Topic().UUID
				resets = append(resets, shareReset{p, record.Offset(rp.StartOffset), &t.Partitions[i]})
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	b.Groups.WhileShareGroupEmpty(c.session, req.GroupID, coordinator.CreateGroup, func(finished func(error)) {
		var left countdown
		left.begin(len(resets), func() { finished(nil) })
		for _, r := range resets {
			b.ShareGroups.SetShareOffset(c.session, req.GroupID, r.partition, r.start, func(err error) {
				r.answer.ErrorCode, r.answer.ErrorMessage = coordinatorCode(err), messageOf(err)
				left.down()
			})
		}
	}, func(err error) {
		if err != nil {
			resp = &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: coordinatorCode(err), ErrorMessage: messageOf(err)}
		}
		c.reply(resp)
	})
}
