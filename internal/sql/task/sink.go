package task

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// sink is where a task of the last stage writes.
type sink struct {
	// topic is nil in any other stage.
	topic *shard.Topic
	// outputs is indexed by partition.
	outputs []*job.Output
	// keyRule is awskey.PartitionKey for a Kinesis stream, where a key belongs to the Kinesis shard
	// that has its hash.
	keyRule awskey.Rule
	// oldestKept is OldestKept as of the current step.
	oldestKept int64
}

// OldestKept returns the timestamp below which a topic's retention deletes a record that is written now.
// It is negative if there is none. Both times are in ms since 1970.
func OldestKept(t *shard.Topic, now int64) int64 {
	if s := t.Settings; s.Delete && s.RetentionMs >= 0 && !s.LogAppendTime {
		return now - s.RetentionMs
	}
	return -1
}

func isKinesis(t *shard.Topic) bool {
	return t.Resharded != nil || len(t.ProtocolAttributes) > 0 && t.Definition == nil
}

// countKinesisShards returns how many Kinesis shards a Kinesis stream has ever had, and 0 for any other topic.
func countKinesisShards(t *shard.Topic) int32 {
	if !isKinesis(t) {
		return 0
	}
	return t.Lineage().Next()
}

// checkSinkShards fails if a table's keys have moved to other Kinesis shards. That is refused while the
// query exists, but can coincide with its creation.
func (s *Spec) checkSinkShards(t *shard.Topic) error {
	if s.Plan.Sink.Table && s.SinkShards != 0 && s.SinkShards != countKinesisShards(t) {
		return fmt.Errorf("the shards of %q changed while the query was created, so old rows could hide new ones: drop the table, and create it again", t.Name)
	}
	return nil
}

// connectSink opens the sink's partitions.
func (e *environment) connectSink(c *exec.Config) error {
	t, err := e.topic(e.spec.Sink)
	if err == nil {
		err = e.spec.checkSinkShards(t)
	}
	if err != nil {
		return err
	}
	e.sink = sink{topic: t}
	for partition := range t.Partitions {
		out, err := e.job.Sink(t.ID, partition)
		if err != nil {
			return err
		}
		if e.spec.Plan.Sink.Table {
			out.MarkDerived()
		}
		e.sink.outputs = append(e.sink.outputs, out)
	}
	switch {
	case isKinesis(t):
		e.sink.keyRule = awskey.PartitionKey
	case len(t.ProtocolAttributes) > 0 && e.kind.opts.Broker.QueueOf(t.Partitions[0]).OwnSettings().Grouped:
		e.sink.keyRule = awskey.GroupID
	}
	c.SinkPartitions, c.HomePartition = len(t.Partitions), e.nearestPartition(t)
	if e.spec.Plan.Sink.Table { // a key that moved would leave its old row behind
		c.SinkPartitions = len(e.spec.SinkOwners)
	}
	return nil
}

// refreshSink returns job.ErrReopen if the sink has new partitions or Kinesis shards.
func (e *environment) refreshSink(now int64) error {
	old := e.sink.topic
	if old == nil {
		return nil
	}
	t := e.kind.opts.Broker.Jobs.Topic(old.ID)
	if t == nil { // the runtime notices a deletion
		return nil
	}
	e.sink.topic, e.sink.oldestKept = t, OldestKept(t, now)
	if len(t.Partitions) != len(old.Partitions) || (t.Resharded == nil) != (old.Resharded == nil) {
		return job.ErrReopen
	}
	if t != old {
		return e.spec.checkSinkShards(t)
	}
	return nil
}

// partitionOf returns the partition for a record, given the one that Kafka's partitioner has chosen.
func (s *sink) partitionOf(chosen int, key []byte) int {
	if s.keyRule == awskey.PartitionKey {
		return int(s.topic.KinesisShardOf(key).Partition)
	}
	return chosen
}

func (e *environment) openDeadLetters() (*job.Output, error) {
	t, err := e.topic(e.spec.DeadLetters)
	if err != nil {
		return nil, err
	}
	return e.job.Sink(t.ID, e.nearestPartition(t))
}

// topic returns a topic that the task writes. Errors are those of job.Env.Sink.
func (e *environment) topic(id record.TopicID) (*shard.Topic, error) {
	if _, err := e.job.SinkPartitions(id); err != nil {
		return nil, err
	}
	if t := e.kind.opts.Broker.Jobs.Topic(id); t != nil {
		return t, nil
	}
	return nil, job.ErrNotYet
}

// nearestPartition returns the partition for the task's records without a key: if possible one in its
// home shard, which the commit itself writes. The choice is the same at every node, which keeps the order.
func (e *environment) nearestPartition(t *shard.Topic) int {
	home, n := e.job.Job.Tasks[e.job.Task].Home, len(t.Partitions)
	for i := range n {
		if p := (e.id.Index + i) % n; t.Partitions[p].Shard() == home && !t.Resting(int32(p)) {
			return p
		}
	}
	if p := e.id.Index % n; !t.Resting(int32(p)) {
		return p
	}
	return 0
}
