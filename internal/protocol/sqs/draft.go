package sqs

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Objects holds the topics, queues and streams that exist, and those that a dry run would create.
type Objects interface {
	// TopicOf returns an object, or nil.
	TopicOf(tenant, name string) *shard.Topic
	// DeclareQueue validates a declaration, and notes its queue.
	DeclareQueue(*broker.QueueSpec) error
	// Altered notes that the attributes of an object would change.
	Altered(tenant, name string)
}

// Draft takes the changes of Definitions instead of the broker, for a dry run. It is not safe for concurrent use.
type Draft struct {
	Engine
	objects Objects
	// configs holds the attributes that were set, by the stored name of the tenant and the name of the queue.
	configs map[[2]string]*Config
}

// NewDraft returns a Draft without changes.
func NewDraft(b *broker.Broker, objects Objects) *Draft {
	return &Draft{Over(b), objects, map[[2]string]*Config{}}
}

// Queue implements Engine.
func (d *Draft) Queue(tenant, name string) Queue {
	t := d.objects.TopicOf(tenant, name)
	if t == nil || len(t.Partitions) > 1 || t.Definition != nil && !t.Definition.UsableBySQS() {
		return nil
	}
	return &draftQueue{draft: d, tenant: tenant, topic: t}
}

// Create implements Engine.
func (d *Draft) Create(_ shard.Client, tenant, name string, c *Config) (Queue, bool, error) {
	if t := d.objects.TopicOf(tenant, name); t != nil && (t.Definition == nil || t.Definition.IsStream()) {
		return nil, false, nameOfLog(name)
	}
	spec, err := c.queueSpec(tenant, name)
	if err == nil {
		err = d.objects.DeclareQueue(spec)
	}
	if err != nil {
		return nil, false, err
	}
	d.configs[[2]string{shard.TenantKey(tenant), name}] = c
	return d.Queue(tenant, name), true, nil
}

// draftQueue has the methods of Queue that a Definition calls. The others panic.
type draftQueue struct {
	Queue
	draft  *Draft
	tenant string
	topic  *shard.Topic
}

func (q *draftQueue) key() [2]string { return [2]string{shard.TenantKey(q.tenant), q.topic.Name} }

// Name implements Queue.
func (q *draftQueue) Name() string { return q.topic.Name }

// Tenant implements Queue.
func (q *draftQueue) Tenant() string { return q.tenant }

// IsTopic implements Queue.
func (q *draftQueue) IsTopic() bool { return q.topic.Definition == nil }

// Config implements Queue.
func (q *draftQueue) Config() *Config {
	if c := q.draft.configs[q.key()]; c != nil {
		return c
	}
	c, _ := q.topic.ReadProtocolAttributes(shard.SQSAttributes, readConfig).(*Config)
	return c
}

// Change implements Queue.
func (q *draftQueue) Change(_ shard.Client, fn func(*Config) error) error {
	c := q.Config().Clone()
	if err := fn(c); err != nil {
		return err
	}
	if _, err := c.Encode(); err != nil {
		return err
	}
	q.draft.configs[q.key()] = c
	q.draft.objects.Altered(q.tenant, q.topic.Name)
	return nil
}
