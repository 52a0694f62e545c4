package ops

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// TopicOf returns a topic, queue or stream, or nil. If a validate-only Definer would create it, its partitions are nil.
func (d *Definer) TopicOf(vhost, name string) *shard.Topic {
	if d.draft != nil {
		return d.draft.TopicOf(vhost, name)
	}
	return d.broker.Metadata.TopicOf(vhost, name)
}

// CreateTopic creates a topic. It fails with broker.ErrTopicExists if the name is taken.
func (d *Definer) CreateTopic(ctx context.Context, t metadata.NewTopic) error {
	if d.draft != nil {
		return d.draft.CreateTopic(ctx, t)
	}
	return AwaitTopicResult(ctx, func(done func([]metadata.TopicResult)) {
		d.broker.Metadata.CreateTopics(d.client, []metadata.NewTopic{t}, false, done)
	})
}

// ConfigureTopic sets Kafka's topic settings on a topic, queue or stream that the Definer has created.
func (d *Definer) ConfigureTopic(ctx context.Context, t *shard.Topic, config []metadata.Config) error {
	if d.draft != nil {
		return d.draft.ConfigureTopic(ctx, t, config)
	}
	alter := metadata.AlterTopic{UUID: t.UUID}
	for _, c := range config {
		alter.Changes = append(alter.Changes, metadata.ConfigChange{Name: c.Name, Op: metadata.ConfigSet, Value: c.Value})
	}
	return AwaitTopicResult(ctx, func(done func([]metadata.TopicResult)) {
		d.broker.Metadata.AlterTopics(d.client, []metadata.AlterTopic{alter}, false, done)
	})
}

// QueueSpec validates the declaration of a queue or stream that does not come from an AMQP client, and converts it.
// AMQP's rules apply, with two exceptions that scripts rely on: a quorum queue is durable even if the declaration does
// not say so, and an invalid declaration is refused before it is compared with an existing queue.
func (d *Definer) QueueSpec(vhost, name string, q route.Queue) (*broker.QueueSpec, error) {
	q.Durable = q.Durable || q.Type("") == "quorum"
	if d.draft != nil { // it may know another default queue type than the server
		q.Arguments = d.draft.QueueArguments(vhost, &q)
	}
	spec, err := queueSpecOf(d.broker, vhost, name, &q)
	if err == nil {
		err = FromAMQP(spec.Refusal)
	}
	if err != nil {
		return nil, Errorf(Invalid, "%w: %s", broker.ErrInvalidArgument, err.Error())
	}
	return spec, nil
}

// queueSpecOf converts a declaration as if an AMQP client had sent it.
func queueSpecOf(b *broker.Broker, vhost, name string, q *route.Queue) (*broker.QueueSpec, error) {
	m := &declare.Queue{Name: name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: field.Table(q.Arguments)}
	spec, err := declare.QueueSpecOf(b, vhost, name, m)
	return spec, FromAMQP(err)
}

// DeclareQueue creates a queue or stream, or compares the declaration with the existing one; see
// broker.Broker.DeclareQueue. A validate-only Definer returns no queue.
func (d *Definer) DeclareQueue(ctx context.Context, s *broker.QueueSpec) (_ *queues.Queue, created bool, err error) {
	if d.draft != nil {
		existed := d.TopicOf(s.Tenant, s.Name) != nil
		return nil, !existed, d.draft.DeclareQueue(s)
	}
	type declared struct {
		queue   *queues.Queue
		created bool
	}
	r, err := broker.AwaitValueContext(ctx, func(done func(declared, error)) {
		d.broker.DeclareQueue(d.client, s, func(q *queues.Queue, created bool, err error) { done(declared{q, created}, err) })
	})
	return r.queue, r.created, err
}

// DefineSQSQueue creates an SQS queue without its redrive policy, or compares it with the existing one. If adds is set,
// it gives the attributes to an object that the Definer has created. See sqs.Definition.
func (d *Definer) DefineSQSQueue(x sqs.Definition, adds bool) error {
	if d.draft != nil {
		x.Draft = d.draft.SQS()
	}
	if adds {
		return x.Apply(d.client, d.broker)
	}
	return x.Create(d.client, d.broker)
}

// SetRedrivePolicy is sqs.Definition.SetRedrivePolicy.
func (d *Definer) SetRedrivePolicy(x sqs.Definition, imported func(name string) bool) error {
	if d.draft != nil {
		x.Draft = d.draft.SQS()
	}
	return x.SetRedrivePolicy(d.client, d.broker, imported)
}

// DefineKinesisStream is like DefineSQSQueue, for a Kinesis stream.
func (d *Definer) DefineKinesisStream(ctx context.Context, x *kinesis.Definition, adds bool) error {
	switch {
	case d.draft != nil:
		return d.draft.DefineKinesisStream(ctx, x, adds)
	case adds:
		return x.Apply(d.client, d.broker)
	}
	return x.Create(d.client, d.broker)
}

// CreateRedisStream creates a stream as Redis does. It returns an existing topic or queue of that name unchanged.
func (d *Definer) CreateRedisStream(ctx context.Context, vhost, name string) (*shard.Topic, error) {
	if d.draft == nil {
		return broker.AwaitValueContext(ctx, func(done func(*shard.Topic, error)) {
			d.broker.CreateStream(d.client, vhost, name, func(t *shard.Topic, _ bool, err error) { done(t, err) })
		})
	}
	err := d.draft.DeclareQueue(&broker.QueueSpec{
		Tenant:    vhost,
		Name:      name,
		Durable:   true,
		Arguments: route.AppendText(nil, "x-queue-type", "stream"),
	})
	if t := d.TopicOf(vhost, name); t != nil {
		return t, nil
	}
	return nil, err
}

// AddRedisGroup creates a Redis consumer group at the start of a partition. An existing one is not an error.
func (d *Definer) AddRedisGroup(ctx context.Context, p *shard.Partition, name string) error {
	err := d.changeRedisStream(ctx, p, &redisstream.Create{In: redisstream.In{Group: name}, At: redisstream.Position{Read: -1}})
	if errors.Is(err, redisstream.ErrExists) {
		return nil
	}
	return err
}

// SetRedisWindow sets a partition's deduplication window for Redis's idempotent producers.
func (d *Definer) SetRedisWindow(ctx context.Context, p *shard.Partition, w redisstream.Window) error {
	return d.changeRedisStream(ctx, p, &redisstream.Configure{Window: w})
}

// changeRedisStream proposes a command, in which it sets the partition.
func (d *Definer) changeRedisStream(ctx context.Context, p *shard.Partition, cmd redisstream.Command) error {
	if d.draft != nil {
		return d.draft.ChangeRedisStream(ctx, p, cmd)
	}
	cmd.Of().Partition = p.ID()
	return broker.AwaitContext(ctx, func(done func(error)) {
		d.broker.RedisGroups.Propose(d.client, p, nil, cmd, func(_ any, err error) { done(err) })
	})
}

// SetQueueSettings changes settings of a queue that the Definer has created; see AlteredSettings. Unlike
// Operator.ChangeQueue it accepts a dead-letter target that does not exist, which an exported queue may have.
func (d *Definer) SetQueueSettings(ctx context.Context, t *shard.Topic, settings map[string]string) error {
	if _, _, err := withSettings(t, settings); err != nil {
		return err
	}
	if d.draft != nil {
		d.draft.Altered(t.Tenant, t.Name)
		return nil
	}
	change := func(s *queues.QueueSettings) error { return applySettings(s, settings) }
	return alterSettings(ctx, d.broker, d.client, d.broker.QueueOf(t.Partitions[0]), change)
}

// AwaitTopicResult waits for a change of one topic.
func AwaitTopicResult(ctx context.Context, start func(done func([]metadata.TopicResult))) error {
	return broker.AwaitContext(ctx, func(done func(error)) {
		start(func(results []metadata.TopicResult) { done(results[0].Err) })
	})
}
