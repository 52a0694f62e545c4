package draft

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// noVhost is a name that no vhost can have. Topic settings are validated there, where no name is taken.
const noVhost = "\x00"

// TopicOf returns a topic, queue or stream that exists or would be created, or nil.
func (f *Draft) TopicOf(vhost, name string) *shard.Topic {
	return cmp.Or(f.topics[nameIn(vhost, name)], f.broker.Metadata.TopicOf(vhost, name))
}

// Altered notes that the settings of a topic, queue or stream would change.
func (f *Draft) Altered(vhost, name string) { f.record(f.topics[nameIn(vhost, name)] == nil, false) }

// add notes an object that would be created.
func (f *Draft) add(t *shard.Topic, partitions int32) {
	t.Partitions, t.Settings = make([]*shard.Partition, partitions), new(topic.Settings)
	if t.Definition != nil {
		t.Settings.Lease = string(t.Definition.Settings)
	}
	f.topics[nameIn(t.Tenant, t.Name)] = t
	f.record(false, false)
}

func (f *Draft) validateTopic(ctx context.Context, t metadata.NewTopic) error {
	return broker.AwaitContext(ctx, func(done func(error)) {
		f.broker.Metadata.CreateTopics(f.client, []metadata.NewTopic{t}, true, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

// CreateTopic validates a new topic. It fails with broker.ErrTopicExists if the name is taken.
func (f *Draft) CreateTopic(ctx context.Context, t metadata.NewTopic) error {
	if f.TopicOf(t.Tenant, t.Name) != nil {
		return fmt.Errorf("%w: %q", broker.ErrTopicExists, t.Name)
	}
	if err := cmp.Or(f.CheckVhost(t.Tenant), f.validateTopic(ctx, t)); err != nil {
		return err
	}
	if t.Partitions == -1 {
		t.Partitions = f.broker.DefaultPartitions()
	}
	f.add(&shard.Topic{Tenant: t.Tenant, Name: t.Name, Config: t.Config, ProtocolAttributes: t.ProtocolAttributes}, t.Partitions)
	return nil
}

// ConfigureTopic validates new settings of an object that would be created.
func (f *Draft) ConfigureTopic(ctx context.Context, t *shard.Topic, config []metadata.Config) error {
	validated := metadata.NewTopic{Tenant: noVhost, Name: "draft", Partitions: 1, Replication: -1, Config: slices.Clone(config)}
	for _, c := range t.Config {
		if !slices.ContainsFunc(config, func(set metadata.Config) bool { return set.Name == c.Name }) {
			validated.Config = append(validated.Config, c)
		}
	}
	if d := t.Definition; d != nil && d.IsStream() {
		for _, c := range config {
			if metadata.StreamControls(t.Mirror, c.Name) {
				return fmt.Errorf("%w: %q is a stream: %s can only be set by its declaration or a policy", broker.ErrInvalidConfig, t.Name, c.Name)
			}
		}
	} else if d != nil {
		validated.Queue, validated.Attributes = new(queues.DefaultQueueSettings()), d.AppendTo(nil)
	}
	f.Altered(t.Tenant, t.Name)
	return f.validateTopic(ctx, validated)
}

// SQS returns the part of the draft that validates SQS queues.
func (f *Draft) SQS() *sqs.Draft { return f.sqs }

// QueueArguments returns a declaration's arguments with the default queue type that its vhost would have.
func (f *Draft) QueueArguments(vhost string, q *route.Queue) route.Table {
	return f.routes.Snapshot().QueueArguments(shard.TenantKey(vhost), q)
}

// DeclareQueue validates the declaration of a queue or stream that is not exclusive.
func (f *Draft) DeclareQueue(s *broker.QueueSpec) error {
	q := &route.Queue{Durable: s.Durable, AutoDelete: s.AutoDelete, Arguments: s.Arguments}
	if err := cmp.Or(q.Check(), s.Settings.Check(), f.CheckVhost(s.Tenant)); err != nil {
		return err
	}
	if t := f.TopicOf(s.Tenant, s.Name); t != nil {
		f.record(f.topics[nameIn(s.Tenant, s.Name)] == nil, true)
		return compareQueue(t, q, f.routes.Tenant(shard.TenantKey(s.Tenant)).Info.QueueType)
	}
	if err := cmp.Or(s.Refusal, topic.ValidateQueueName(s.Name)); err != nil {
		return err
	}
	if !q.IsStream() {
		shard.SetDeclaredSettings(q, &s.Settings)
	}
	f.add(&shard.Topic{Tenant: s.Tenant, Name: s.Name, Definition: q}, 1)
	return nil
}

// DefineKinesisStream validates a new Kinesis stream or, if adds is set, attributes for an object of the draft.
func (f *Draft) DefineKinesisStream(ctx context.Context, x *kinesis.Definition, adds bool) error {
	existing := f.TopicOf(x.Tenant, x.Name)
	if adds {
		f.Altered(x.Tenant, x.Name)
		_, err := x.Change(existing)
		return err
	}
	t, err := x.NewTopic(existing)
	if t == nil {
		return err
	}
	return f.CreateTopic(ctx, *t)
}

// ChangeRedisStream validates a command for a partition, which is nil if it would be created.
func (f *Draft) ChangeRedisStream(ctx context.Context, p *shard.Partition, cmd redisstream.Command) (err error) {
	if p != nil && f.redis == nil {
		if f.redis, err = broker.AwaitValueContext(ctx, f.broker.RedisGroups.SurveyStreams); err != nil {
			return err
		}
	}
	_, creates := cmd.(*redisstream.Create)
	group := cmd.Of().Group
	if len(group) > redisstream.MaxNameLen {
		return redisstream.ErrName
	}
	f.record(p != nil, creates && slices.Contains(f.redis[p].Groups, group))
	return nil
}

// compareQueue compares a declaration with the object of its name; see broker.Broker.DeclareQueue.
func compareQueue(t *shard.Topic, q *route.Queue, defaultType string) error {
	current, tenant := t.Definition, shard.TenantKey(t.Tenant)
	if current == nil {
		current = &route.Queue{Durable: true}
	}
	if t.Definition == nil && q.IsStream() {
		if len(t.Partitions) > 1 {
			return fmt.Errorf("%w: '%s' in vhost '%s' has more than one partition", broker.ErrNotQueue, t.Name, route.TenantName(tenant))
		}
		current.Arguments = q.Arguments
	}
	return cmp.Or(current.DeclaredBy(q, tenant, t.Name), current.Equivalent(q, tenant, t.Name, defaultType))
}
