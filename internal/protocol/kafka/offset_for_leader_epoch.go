package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// OffsetForLeaderEpoch, key 23, versions 2-4.
//
// Returns the largest epoch up to the requested one that wrote records, and the offset after
// its last record, so that a client can detect log truncation (KIP-320). Epoch and offset are
// -1 if there is none.

func offsetForLeaderEpoch(c *call, req *kmsg.OffsetForLeaderEpochRequest) {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	barriers := make(map[record.ShardID]error)
	for i := range req.Topics {
		asked := &req.Topics[i]
		topic := kmsg.NewOffsetForLeaderEpochResponseTopic()
		topic.Topic = asked.Topic
		for _, p := range asked.Partitions {
			answer := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			answer.Partition = p.Partition
			answer.LeaderEpoch, answer.EndOffset = -1, -1
			part, code := c.find(access.Describe, topic.Topic, p.Partition)
			if code == errNone && c.catchUp(part, barriers) != nil {
				code = errNotLeaderOrFollower
			}
			if code == errNone {
				code = c.checkEpoch(part, p.CurrentLeaderEpoch)
			}
			answer.ErrorCode = code
			if code == errNone {
				epoch, end := part.LastReplica().EpochEnd(record.Epoch(p.LeaderEpoch))
				answer.LeaderEpoch, answer.EndOffset = int32(epoch), int64(end)
			}
			topic.Partitions = append(topic.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	c.reply(resp)
}
