package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeLogDirs, key 35, versions 1-5.
//
// Reports the size and free space of the data folder's file system (version 4,
// KIP-827), and the bytes of batches in each partition. Partitions share files, so
// their sizes do not add up to the folder's.

func describeLogDirs(c *call, req *kmsg.DescribeLogDirsRequest) {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if !c.allows(access.Describe, access.Cluster, "") {
		resp.ErrorCode = errClusterAuthorizationFailed
		c.reply(resp)
		return
	}
	b := c.server.opts.Broker
	health := b.Health()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = c.server.opts.DataDir
	if health.Total > 0 {
		dir.TotalBytes, dir.UsableBytes = int64(health.Total), int64(health.Free)
	}
	if health.Err != nil {
		dir.ErrorCode = errKafkaStorageError
	}
	if req.Topics == nil {
		for t := range b.Metadata.Topics() {
			dir.Topics = append(dir.Topics, sizesOf(t, nil))
		}
	}
	for i := range req.Topics {
		if t := b.Metadata.Topic(req.Topics[i].Topic); t != nil {
			dir.Topics = append(dir.Topics, sizesOf(t, req.Topics[i].Partitions))
		}
	}
	resp.Dirs = append(resp.Dirs, dir)
	c.reply(resp)
}

// sizesOf returns the sizes of a topic's partitions, of all if numbers is nil. As in Kafka,
// unknown partitions are omitted, and so are those without a replica at this node.
func sizesOf(t *shard.Topic, numbers []int32) kmsg.DescribeLogDirsResponseDirTopic {
	answer := kmsg.NewDescribeLogDirsResponseDirTopic()
	answer.Topic = t.Name
	add := func(p *shard.Partition) {
		r := p.Replica()
		if r == nil {
			return
		}
		size := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		size.Partition, size.Size = p.Number(), r.Size()
		answer.Partitions = append(answer.Partitions, size)
	}
	if numbers == nil {
		for _, p := range t.Partitions {
			add(p)
		}
	}
	for _, n := range numbers {
		if n >= 0 && int(n) < len(t.Partitions) {
			add(t.Partitions[n])
		}
	}
	return answer
}
