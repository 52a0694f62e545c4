package connect

import (
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// groupOf returns the consumer group that shows a sink's position. Groups belong to the default tenant, so
// the sinks of other tenants have none: "".
func groupOf(j *job.Job) string {
	if j.Tenant != "" {
		return ""
	}
	return "connect-" + j.Name
}

// Group returns the consumer group that shows a sink's position, or "" if it has none.
func (c *Connector) Group() string {
	if !c.spec.Sink {
		return ""
	}
	return groupOf(c.job)
}

// addOffset adds a partition's offset to a commit. The partitions of a topic must be added together.
func addOffset(topics []group.CommitTopic, key partitionKey, name string, offset int64) []group.CommitTopic {
	if len(topics) == 0 || topics[len(topics)-1].Topic != key.Topic {
		topics = append(topics, group.CommitTopic{Topic: key.Topic, Name: name})
	}
	last := &topics[len(topics)-1]
	last.Partitions = append(last.Partitions, group.CommitPartition{Partition: key.Number, Offset: record.Offset(offset), Epoch: -1})
	return topics
}

// commitToGroup stores offsets in a sink's group. It fails while the group has members, such as the tasks
// of a real Connect worker. done must not block.
func (s *Service) commitToGroup(j *job.Job, topics []group.CommitTopic, done func(error)) {
	if groupOf(j) == "" || topics == nil {
		done(nil)
		return
	}
	s.broker.Groups.ResetOffsets(shard.NoClient, &group.Commit{Group: groupOf(j), Generation: -1, Retention: -1, Topics: topics}, done)
}

// startsFromGroup returns the offsets that a new sink's group has.
func (s *Service) startsFromGroup(ctx context.Context, j *job.Job) (starts []start, _ error) {
	if groupOf(j) == "" {
		return nil, nil
	}
	home := s.broker.Groups.HomeOf(groupOf(j))
	if err := broker.AwaitContext(ctx, func(done func(error)) { s.broker.ReadBarrier(home, done) }); err != nil {
		return nil, err
	}
	found, err := broker.AwaitValueContext(ctx, func(done func([]broker.GroupSurvey, error)) {
		s.broker.Groups.SurveyGroups(home, groupOf(j), done)
	})
	for i := range found {
		for _, o := range found[i].Offsets {
			starts = append(starts, start{partitionKey: partitionKey{o.Topic, o.Partition}, Offset: int64(o.Offset)})
		}
	}
	return starts, err
}
