package metadata

import (
	"cmp"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// The types for topic settings come from package topic, which also lists all settings and their
// defaults.
type (
	// Config is one setting of a topic, named as Kafka names it.
	Config = topic.Config
	// ConfigChange changes one setting.
	ConfigChange = topic.ConfigChange
	// ConfigOp says what a ConfigChange does.
	ConfigOp = topic.ConfigOp
)

// The operations of Kafka's IncrementalAlterConfigs, with its numbers.
const (
	ConfigSet      = topic.ConfigSet
	ConfigDelete   = topic.ConfigDelete   // back to the default
	ConfigAppend   = topic.ConfigAppend   // add to a list
	ConfigSubtract = topic.ConfigSubtract // take from a list
)

// Topic returns the named topic, or nil. It takes no lock. Like TopicByID and Topics, it
// returns only the objects that Kafka clients see: the default tenant's topics, and that
// tenant's non-exclusive queues whose names are legal in Kafka. A stream whose name is illegal
// in Kafka, or an object whose Kafka name was already taken, appears under its
// topic.Topic.KafkaName.
func (x *Metadata) Topic(name string) *shard.Topic {
	if t := visible(x.node.Topics.ByName("", name)); t != nil {
		return t
	}
	return x.node.Topics.BySpelling(name)
}

// TopicByID returns the topic with this uuid, nil if there is none. It takes no
// lock.
func (x *Metadata) TopicByID(id [16]byte) *shard.Topic { return x.kafkaView(x.node.Topics.ByUUID(id)) }

func visible(t *shard.Topic) *shard.Topic {
	if t == nil || t.Hidden {
		return nil
	}
	return t
}

// kafkaView returns a topic as Kafka clients see it, or nil if it is hidden from them.
func (x *Metadata) kafkaView(t *shard.Topic) *shard.Topic {
	if t == nil || !t.Hidden {
		return t
	}
	if s := t.Spelled; s != nil && x.Topic(s.Name) == s {
		return s
	}
	return nil
}

// Topics iterates over a snapshot of all topics, sorted by their own names.
func (x *Metadata) Topics() iter.Seq[*shard.Topic] {
	return func(yield func(*shard.Topic) bool) {
		for t := range x.node.Topics.All() {
			t = x.kafkaView(t)
			if t != nil && !yield(t) {
				return
			}
		}
	}
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name string
	// Tenant must exist; "" is the default.
	Tenant string
	// ProtocolAttributes are protocol-specific metadata.
	ProtocolAttributes []byte
	// Partitions is the count, -1 for the default.
	Partitions int32
	// Replication is the wanted number of replicas, -1 for the default.
	Replication int16
	Config      []Config
	// Queue, if not nil, makes the topic a queue, with Attributes that the
	// broker keeps and does not interpret. It has one partition.
	Queue      *lease.Settings
	Attributes []byte
	// AnyKafkaName is for protocols other than Kafka: a name that Kafka clients would confuse
	// with another is not refused.
	AnyKafkaName bool
	// Beside, if not nil, places partition i in the shard of Beside's partition i, starting
	// again at Beside's first partition after its last.
	Beside *shard.Topic
	// Mirror, if not zero, makes the topic a mirror.
	Mirror topic.Mirror
}

// TopicRef identifies a topic by Name or, if Name is "", by UUID.
type TopicRef struct {
	Name string
	UUID [16]byte
}

// TopicResult is the result for one topic of a request. Results are in the request's order.
type TopicResult struct {
	TopicRef
	// Topic is the topic's view after the change. It is nil after a deletion, after an error,
	// and if the request only validates.
	Topic *shard.Topic
	Err   error
}

// CreateTopics creates topics, each on its own: one can fail and the others
// succeed. It answers when the shards have applied them. With validateOnly
// nothing is created. ErrTopicExists, ErrInvalidTopic, ErrInvalidPartitions,
// ErrInvalidReplication, ErrInvalidConfig, ErrPolicy, ErrNotLeader, ErrBusy.
func (x *Metadata) CreateTopics(client shard.Client, topics []NewTopic, validateOnly bool, done func([]TopicResult)) {
	r := x.newRequest(client, len(topics), validateOnly, done)
	for i := range topics {
		t := &topics[i]
		r.results[i].Name = t.Name
		cmd, err := x.newTopic(t)
		if err != nil {
			r.results[i].Err = err
			r.finishOne()
			continue
		}
		r.change(i, func(c *topic.Catalog) (topic.CatalogCommand, error) {
			cmd.Distinct = t.AnyKafkaName
			switch {
			case cmd.Distinct:
				return cmd, nil
			case cmd.Tenant == "" && c.Lookup("", t.Name) == nil && c.KafkaNameTaken(t.Name):
				return nil, fmt.Errorf("%w: %q is the Kafka name of a stream or queue", topic.ErrTopicExists, t.Name)
			}
			return cmd, c.CheckDistinct(cmd)
		})
	}
}

func (x *Metadata) newTopic(t *NewTopic) (*topic.CreateTopic, error) {
	if n := x.opts.Nodes(); int(t.Replication) > n || t.Replication == 0 || t.Replication < -1 {
		return nil, fmt.Errorf("%w: %d replicas on %d nodes", ErrInvalidReplication, t.Replication, n)
	}
	if t.Replication > member.Replicas {
		return nil, fmt.Errorf("%w: %d replicas, but a partition has at most %d", ErrInvalidReplication, t.Replication, member.Replicas)
	}
	cmd := &topic.CreateTopic{
		Tenant:             shard.TenantKey(t.Tenant),
		Name:               t.Name,
		Partitions:         t.Partitions,
		Config:             t.Config,
		ProtocolAttributes: t.ProtocolAttributes,
	}
	cmd.Mirror = t.Mirror
	if t.Mirror.Phase != topic.NotMirrored {
		cmd.Attributes = t.Attributes // a mirror also creates streams
	}
	if cmd.Partitions == -1 {
		cmd.Partitions = x.opts.DefaultPartitions
	}
	if t.Queue != nil {
		if err := t.Queue.Check(); err != nil {
			return nil, fmt.Errorf("%w: %w", topic.ErrInvalidConfig, err)
		}
		cmd.Partitions, cmd.Lease, cmd.Attributes = 1, t.Queue.AppendTo(nil), t.Attributes
	}
	if t.Beside != nil {
		for _, p := range t.Beside.Partitions {
			cmd.Shards = append(cmd.Shards, p.Shard())
		}
	}
	id, err := x.node.NewUUID()
	cmd.UUID = id
	return cmd, err
}

// TopicOf returns a tenant's topic, queue or stream by name, or nil. It takes no lock.
func (x *Metadata) TopicOf(tenant, name string) *shard.Topic {
	return x.node.Topics.ByName(tenant, name)
}

// TopicsOf iterates over a snapshot of a tenant's topics, queues and streams, sorted by
// name.
func (x *Metadata) TopicsOf(tenant string) iter.Seq[*shard.Topic] { return x.node.Topics.Of(tenant) }

// CountLogs returns how many plain topics and streams a tenant has, in constant time.
func (x *Metadata) CountLogs(tenant string) int { return x.node.Topics.CountLogs(tenant) }

// NthLog returns the id of one of a tenant's plain topics and streams; see shard.Topics.NthLog.
func (x *Metadata) NthLog(tenant string, n int) topic.ID { return x.node.Topics.NthLog(tenant, n) }

// LogsFrom iterates over a tenant's plain topics and streams; see shard.Topics.LogsFrom.
func (x *Metadata) LogsFrom(tenant string, from topic.ID) iter.Seq[*shard.Topic] {
	return x.node.Topics.LogsFrom(tenant, from)
}

// DeleteTopics deletes topics, permanently or into the trash; see Deleter. It answers when the shards have
// applied that. ErrUnknownTopic, ErrUnknownTopicID, ErrMirrored.
func (x *Metadata) DeleteTopics(client shard.Client, topics []TopicRef, done func([]TopicResult)) {
	r := x.newRequest(client, len(topics), false, done)
	r.deletes = true
	for i, ref := range topics {
		r.results[i].TopicRef = ref
		r.change(i, func(c *topic.Catalog) (topic.CatalogCommand, error) {
			t, err := x.lookup(c, ref)
			if err != nil {
				return nil, err
			}
			r.results[i].TopicRef = TopicRef{Name: t.Name, UUID: t.UUID}
			return x.deletion(client, t)
		})
	}
}

// lookup finds a topic in the catalog. A name that is legal in Kafka is taken as a Kafka name.
func (x *Metadata) lookup(c *topic.Catalog, ref TopicRef) (*topic.Topic, error) {
	if ref.Name == "" {
		if t := c.ByUUID(ref.UUID); t != nil && !t.Deleted {
			return t, nil
		}
		return nil, ErrUnknownTopicID
	}
	if t := c.Lookup("", ref.Name); t != nil && (t.Alias == "" || topic.Spelling(t.Name) != t.Name) {
		return t, nil
	}
	if s := x.node.Topics.BySpelling(ref.Name); s != nil {
		if t := c.ByUUID(s.UUID); t != nil && !t.Deleted {
			return t, nil
		}
	}
	return nil, topic.ErrUnknownTopic
}

// GrowTopic asks for more partitions.
type GrowTopic struct {
	Name string
	// Partitions is the wanted total.
	Partitions int32
}

// CreatePartitions adds partitions to topics. It answers when the shards have
// them. ErrUnknownTopic, ErrInvalidPartitions if the total is not larger than
// the present one, the PartitionGuard refuses or the topic subscribes to a FIFO topic, ErrPolicy.
func (x *Metadata) CreatePartitions(client shard.Client, topics []GrowTopic, validateOnly bool, done func([]TopicResult)) {
	r := x.newRequest(client, len(topics), validateOnly, done)
	for i, g := range topics {
		r.results[i].Name = g.Name
		if t := x.Topic(g.Name); t != nil {
			r.results[i].Err = x.askGuard(t.UUID, false)
			if r.results[i].Err != nil {
				r.finishOne()
				continue
			}
		}
		r.change(i, func(c *topic.Catalog) (topic.CatalogCommand, error) {
			t, err := x.lookup(c, TopicRef{Name: g.Name})
			if err == nil {
				err = x.topicRefusal(t.Name, t.Mirror)
			}
			if err != nil {
				return nil, err
			}
			return &topic.CreatePartitions{UUID: t.UUID, Count: g.Partitions}, x.sns.CheckGrowth(t)
		})
	}
}

// AlterTopic changes settings of a topic.
type AlterTopic struct {
	Name string
	// UUID identifies the topic, which may be in any tenant, if Name is "".
	UUID [16]byte
	// Replace drops every setting that Changes does not set (Kafka's old
	// AlterConfigs).
	Replace bool
	Changes []ConfigChange
}

// AlterTopics changes settings. It answers when the shards have applied them. Errors:
// ErrUnknownTopic, ErrInvalidConfig, ErrMirrored, ErrPromoting.
func (x *Metadata) AlterTopics(client shard.Client, topics []AlterTopic, validateOnly bool, done func([]TopicResult)) {
	r := x.newRequest(client, len(topics), validateOnly, done)
	for i, a := range topics {
		r.results[i].Name = a.Name
		r.change(i, func(c *topic.Catalog) (topic.CatalogCommand, error) {
			t, err := x.lookup(c, TopicRef{Name: a.Name, UUID: a.UUID})
			if err == nil {
				err = cmp.Or(x.configRefusal(client, t, &a), checkAlterable(t, &a))
			}
			if err != nil {
				return nil, err
			}
			return &topic.AlterConfigs{UUID: t.UUID, Replace: a.Replace, Changes: a.Changes}, nil
		})
	}
}

// request collects the answers for the topics of one call.
type request struct {
	meta         *Metadata
	client       shard.Client
	results      []TopicResult
	left         atomic.Int64
	validateOnly bool
	deletes      bool
	done         func([]TopicResult)
}

// newRequest returns a request for n topics. If n is 0, it calls done at once.
func (x *Metadata) newRequest(client shard.Client, n int, validateOnly bool, done func([]TopicResult)) *request {
	r := &request{meta: x, client: client, results: make([]TopicResult, n), validateOnly: validateOnly, done: done}
	r.left.Store(int64(n))
	if n == 0 {
		done(r.results)
	}
	return r
}

// change applies or validates a change of topic i and records the result. The callback
// command() runs on the metadata group's loop, where it may read the catalog.
func (r *request) change(i int, command func(*topic.Catalog) (topic.CatalogCommand, error)) {
	if err := r.meta.node.Admit(shard.ProposalOverhead); err != nil {
		r.results[i].Err = err
		r.finishOne()
		return
	}
	r.meta.machine.change(r, i, command)
}

// answer records the result of change for topic i.
func (r *request) answer(i int, t *shard.Topic, err error) {
	r.results[i].Topic, r.results[i].Err = t, err
	if t != nil {
		r.results[i].TopicRef = TopicRef{Name: t.Name, UUID: t.UUID}
	}
	r.meta.node.Release(shard.ProposalOverhead)
	r.finishOne()
}

// finishOne counts one result, and calls done after the last.
func (r *request) finishOne() {
	if r.left.Add(-1) == 0 {
		r.done(r.results)
	}
}
