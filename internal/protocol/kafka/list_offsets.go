package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// ListOffsets, key 2, versions 1-11.
//
// Returns the offset of the first record whose timestamp is at least the requested one,
// searching inside its batch. Negative timestamps are special:
//
//	-1      the end (the last stable offset for read_committed)
//	-2      the log start offset
//	-3      the record with the largest timestamp (version 7)
//	-4      the first offset on this node's disk (version 8)
//	-5      the last tiered offset, or -1 if no record is tiered (version 9)
//	-6      the offset after that one, or -1 if no record is tiered (version 11)
//
// A partition with the tagged field of wire.SetAppendTime gets, besides its answer, the time at
// which the record at that field's offset was appended.

// The special timestamps, and the version that each came with.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	maxTimestamp           = -3
	earliestLocalTimestamp = -4
	latestTieredTimestamp  = -5
	earliestPendingUpload  = -6
)

var specialSince = map[int64]int16{
	latestTimestamp: 1, earliestTimestamp: 1, maxTimestamp: 7,
	earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUpload: 11,
}

func listOffsets(c *call, req *kmsg.ListOffsetsRequest) {
	resp := kmsg.NewPtrListOffsetsResponse()
	seen := make(map[fetchKey]int)
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			seen[fetchKey{name: topic.Topic, number: p.Partition}]++
		}
	}
	barriers := make(map[record.ShardID]error)
	for i := range req.Topics {
		asked := &req.Topics[i]
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = asked.Topic
		for j := range asked.Partitions {
			p := &asked.Partitions[j]
			answer := kmsg.NewListOffsetsResponseTopicPartition()
			answer.Partition = p.Partition
			answer.Offset, answer.Timestamp, answer.LeaderEpoch = -1, -1, -1
			if seen[fetchKey{name: topic.Topic, number: p.Partition}] > 1 {
				answer.ErrorCode = errInvalidRequest
			} else if part, code := c.find(access.Describe, topic.Topic, p.Partition); code != errNone {
				answer.ErrorCode = code
			} else if c.catchUp(part, barriers) != nil {
				answer.ErrorCode = errNotLeaderOrFollower
			} else {
				c.listOffset(part, req, p, &answer)
			}
			topic.Partitions = append(topic.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	c.reply(resp)
}

// catchUp waits until the leader of a partition has applied every acknowledged write. A follower
// acknowledges a write when it has applied it, which can be before the leader has. The map holds
// the outcome for each shard that the request has already waited for.
func (c *call) catchUp(p *shard.Partition, barriers map[record.ShardID]error) error {
	b, id := c.server.opts.Broker, p.Shard()
	if p.Leader() != b.NodeID() || !b.Replicated(id) {
		return nil
	}
	err, passed := barriers[id]
	if !passed {
		err = broker.Await(func(done func(error)) { b.ReadBarrier(id, done) })
		barriers[id] = err
	}
	return err
}

// listOffset answers for one partition.
func (c *call) listOffset(p *shard.Partition, req *kmsg.ListOffsetsRequest,
	asked *kmsg.ListOffsetsRequestTopicPartition, answer *kmsg.ListOffsetsResponseTopicPartition,
) {
	if since, special := specialSince[asked.Timestamp]; asked.Timestamp < 0 && (!special || req.Version < since) {
		answer.ErrorCode = errUnsupportedVersion
		return
	}
	answer.ErrorCode = c.checkEpoch(p, asked.CurrentLeaderEpoch)
	if answer.ErrorCode != errNone {
		return
	}
	limit := p.LastReplica().HighWatermark()
	if req.IsolationLevel == 1 {
		limit = p.LastReplica().LastStable()
	}
	found, err := lookUp(p, asked.Timestamp, limit)
	if err != nil {
		answer.ErrorCode = codeOf(err)
		return
	}
	answer.Offset, answer.Timestamp, answer.LeaderEpoch = int64(found.Offset), found.Timestamp, int32(found.Epoch)
	if _, ok := wire.RemovedEndIn(&asked.UnknownTags); ok {
		wire.SetRemovedEnd(&answer.UnknownTags, int64(p.LastReplica().RemovedEnd()))
	}
	if offset, ok := wire.AppendTimeIn(&asked.UnknownTags); ok && offset >= 0 {
		ms, _ := c.server.opts.Broker.QueueOf(p).AppendTime(record.Offset(offset)) // the offsets are valid without it
		wire.SetAppendTime(&answer.UnknownTags, ms)
	}
}

// lookUp finds the offset that a timestamp stands for, below limit.
func lookUp(p *shard.Partition, timestamp int64, limit record.Offset) (shard.TimeOffset, error) {
	at := func(o record.Offset) (shard.TimeOffset, error) {
		return shard.TimeOffset{Offset: o, Timestamp: -1, Epoch: p.LastReplica().EpochAt(o)}, nil
	}
	switch timestamp {
	case latestTimestamp:
		return shard.TimeOffset{Offset: limit, Timestamp: -1, Epoch: p.Epoch()}, nil
	case earliestTimestamp:
		return at(p.LastReplica().LogStartOffset())
	case earliestLocalTimestamp:
		return at(p.LastReplica().LocalStart())
	case maxTimestamp:
		return p.LastReplica().MaxTimestamp(limit)
	case latestTieredTimestamp:
		return at(p.LastReplica().TieredEnd() - 1)
	case earliestPendingUpload:
		return at(cmp.Or(p.LastReplica().TieredEnd(), -1))
	default:
		return p.LastReplica().OffsetForTime(timestamp, limit)
	}
}
