package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeTopicPartitions, key 75, version 0 (KIP-966).
//
// Returns the partitions of all or the named topics, sorted by topic name and paginated
// with a cursor. Eligible leader replicas are not tracked; their lists are empty,
// because Kafka clients do not expect null.

func describeTopicPartitions(c *call, req *kmsg.DescribeTopicPartitionsRequest) {
	d := &topicPages{
		call: c, resp: kmsg.NewPtrDescribeTopicPartitionsResponse(), all: len(req.Topics) == 0,
		room: max(min(int(req.ResponsePartitionLimit), maxDescribedPartitions), 1),
	}
	if req.Cursor != nil {
		d.from, d.first = req.Cursor.Topic, req.Cursor.Partition
	}
	if d.first < 0 {
		c.replyInvalidCursor(req, d.resp)
		return
	}
	for _, name := range d.names(req) {
		if !d.add(name) {
			break
		}
	}
	d.resp.Topics = append(d.resp.Topics, d.refused...)
	c.reply(d.resp)
}

// replyInvalidCursor fails each requested topic, since the response has no top-level
// error.
func (c *call) replyInvalidCursor(req *kmsg.DescribeTopicPartitionsRequest, resp *kmsg.DescribeTopicPartitionsResponse) {
	for i := range req.Topics {
		resp.Topics = append(resp.Topics, refusedTopic(req.Topics[i].Topic, errInvalidRequest))
	}
	c.reply(resp)
}

// topicPages is one DescribeTopicPartitions request while it is answered.
type topicPages struct {
	*call
	resp *kmsg.DescribeTopicPartitionsResponse
	// refused are the topics that the caller may not see; they come last.
	refused []kmsg.DescribeTopicPartitionsResponseTopic
	all     bool
	room    int // partitions that still fit in the response
	// d.from and d.first are the cursor's topic and partition.
	from  string
	first int32
}

// names returns the remaining topics, sorted.
func (d *topicPages) names(req *kmsg.DescribeTopicPartitionsRequest) []string {
	set := map[string]bool{}
	for i := range req.Topics {
		set[req.Topics[i].Topic] = true
	}
	if d.all {
		for t := range d.server.opts.Broker.Metadata.Topics() {
			set[t.Name] = true
		}
	}
	maps.DeleteFunc(set, func(name string, _ bool) bool { return name < d.from })
	return slices.Sorted(maps.Keys(set))
}

// add adds a topic to the response and reports whether another fits.
func (d *topicPages) add(name string) bool {
	if d.all && !d.may(access.Describe, access.Topic, name) {
		return true
	}
	if !d.all && !d.allows(access.Describe, access.Topic, name) {
		d.refused = append(d.refused, refusedTopic(name, errTopicAuthorizationFailed))
		return true
	}
	t := d.server.opts.Broker.Metadata.Topic(name)
	if t == nil {
		if !d.all { // otherwise it was just deleted
			d.resp.Topics = append(d.resp.Topics, refusedTopic(name, d.notFound(errUnknownTopicOrPartition)))
		}
		return true
	}
	first := 0
	if name == d.from {
		first = min(int(d.first), len(t.Partitions))
	}
	last := min(first+d.room, len(t.Partitions))
	d.room -= last - first
	if last < len(t.Partitions) {
		next := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
		next.Topic, next.Partition = name, int32(last)
		d.resp.NextCursor = &next
	}
	if last > first {
		d.resp.Topics = append(d.resp.Topics, d.describe(t, t.Partitions[first:last]))
	}
	return d.resp.NextCursor == nil
}

func (d *topicPages) describe(t *shard.Topic, parts []*shard.Partition) kmsg.DescribeTopicPartitionsResponseTopic {
	answer := kmsg.NewDescribeTopicPartitionsResponseTopic()
	answer.Topic, answer.TopicID, answer.IsInternal = &t.Name, t.UUID, isInternal(t.Name)
	answer.AuthorizedOperations = d.authorizedOperations(access.Topic, t.Name)
	for _, p := range parts {
		one := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		at := d.reachablePlacement(p)
		one.Partition, one.LeaderID, one.LeaderEpoch = p.Number(), at.leader, at.epoch
		if one.LeaderID < 0 {
			one.ErrorCode = errLeaderNotAvailable
		}
		one.Replicas, one.ISR, one.OfflineReplicas = at.replicas, at.inSync, at.offline
		one.EligibleLeaderReplicas, one.LastKnownELR = []int32{}, []int32{}
		answer.Partitions = append(answer.Partitions, one)
	}
	return answer
}

func refusedTopic(name string, code int16) kmsg.DescribeTopicPartitionsResponseTopic {
	answer := kmsg.NewDescribeTopicPartitionsResponseTopic()
	answer.Topic, answer.ErrorCode = &name, code
	return answer
}
