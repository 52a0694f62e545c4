package connect

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A reshard moves keys between the partitions of a Kinesis stream (ADR 26). A sink reads its partitions
// independently, so it could write a key's newer record before an older one. Therefore it reads such a
// stream only if its settings allow that.

const allowReshardedName = "allow.resharded.streams"

func reshardedError(stream string) error {
	return fmt.Errorf("the stream %q has been resharded, so a key's records from before and after that could be written out of order: "+
		"set %s to true to accept that, or use a new stream", stream, allowReshardedName)
}

// checkOrder fails if an input has been resharded, unless the settings allow that. Records that were read
// before a successful call precede every reshard.
func (s *sinkRun) checkOrder() error {
	if s.config.Bool(allowReshardedName) {
		return nil
	}
	for _, in := range s.task.inputs {
		t := s.task.service.broker.Metadata.TopicOf(s.task.job.Tenant, in.Topic)
		if t != nil && t.ID == in.key.Topic && (t.Resharded != nil || firstShardEnded(t, in.Number)) {
			return reshardedError(in.Topic)
		}
	}
	return nil
}

// firstShardEnded reports whether this node's replica of a partition is past the end of its first Kinesis
// shard. The replica can have a child's records before the node's metadata shows the reshard.
func firstShardEnded(t *shard.Topic, partition int32) bool {
	if int(partition) >= len(t.Partitions) || t.Partitions[partition].Replica() == nil {
		return false
	}
	// Only the extent of a Kinesis shard that is marked as closed can be final.
	extent, _, err := t.Extent(&topic.KinesisShard{Partition: partition, Closed: 1})
	return err == nil && extent.Final
}
