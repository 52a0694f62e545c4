package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DeleteShareGroupOffsets, key 92, version 0.
//
// Deletes an empty share group's offsets for topics. The group then starts those topics
// according to share.auto.offset.reset.

func deleteShareGroupOffsets(c *call, req *kmsg.DeleteShareGroupOffsetsRequest) {
	if !c.allows(access.Delete, access.Group, req.GroupID) {
		c.reply(&kmsg.DeleteShareGroupOffsetsResponse{ErrorCode: errGroupAuthorizationFailed})
		return
	}
	b, resp := c.server.opts.Broker, kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	resp.Topics = make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(req.Topics))
	topics := map[int]*shard.Topic{} // by index in the response
	for i, rt := range req.Topics {
		answer := &resp.Topics[i]
		answer.Topic = rt.Topic
		switch t := b.Metadata.Topic(rt.Topic); {
		case !c.allows(access.Consume, access.Topic, rt.Topic):
			answer.ErrorCode = errTopicAuthorizationFailed
		case t == nil:
			answer.ErrorCode = errUnknownTopicOrPartition
		default:
			answer.TopicID, topics[i] = t.UUID, t
		}
	}
	b.Groups.WhileShareGroupEmpty(c.session, req.GroupID, coordinator.KeepGroup, func(finished func(error)) {
		var left countdown
		left.begin(len(topics), func() { finished(nil) })
		for i, t := range topics {
			b.ShareGroups.DeleteShareOffsets(c.session, req.GroupID, t, func(err error) {
				resp.Topics[i].ErrorCode, resp.Topics[i].ErrorMessage = coordinatorCode(err), messageOf(err)
				left.down()
			})
		}
	}, func(err error) {
		if err != nil {
			resp = &kmsg.DeleteShareGroupOffsetsResponse{ErrorCode: coordinatorCode(err), ErrorMessage: messageOf(err)}
		}
		c.reply(resp)
	})
}
