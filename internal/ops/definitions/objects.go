package definitions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
)

// This file exports and imports the definitions of objects that RabbitMQ does not have.
//
// An object may appear in several lists. The first of those lists creates it, in the order
// topics, queues, Kinesis streams, SQS queues, Redis streams. Each later list adds the settings
// of its protocol, such as the SQS attributes of a queue that was declared over AMQP.

// objects holds the exported entries for topics, queues and streams.
type objects struct {
	topics         []topicInfo
	queues         []exportedQueue
	sqsQueues      []sqsInfo
	kinesisStreams []kinesisInfo
	redisStreams   []redisInfo
	kafkaNames     []kafkaNameInfo
	topicConfigs   []topicConfigInfo
	queueSettings  []queueSettingsInfo
}

// texts maps setting names to string values. In a file, a value may also be a number, a boolean
// or an object; its JSON text is then used as the string.
type texts map[string]string

// UnmarshalJSON implements json.Unmarshaler.
func (t *texts) UnmarshalJSON(b []byte) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(b, &raw); err != nil {
		return err
	}
	*t = texts{}
	for name, value := range raw {
		var text string
		if json.Unmarshal(value, &text) != nil {
			var compact bytes.Buffer
			_ = json.Compact(&compact, value) // it was parsed above
			text = compact.String()
		}
		(*t)[name] = text
	}
	return nil
}

type topicInfo struct {
	Name  string `json:"name"`
	Vhost string `json:"vhost,omitempty"`
	// Partitions is nil or -1 for the server's default.
	Partitions *int32 `json:"partitions"`
	Config     texts  `json:"config,omitempty"`
}

type sqsInfo struct {
	Name       string `json:"name"`
	Vhost      string `json:"vhost,omitempty"`
	Attributes texts  `json:"attributes,omitempty"`
	Tags       texts  `json:"tags,omitempty"`
}

type kinesisInfo struct{ kinesis.Definition }

// kafkaOffsets is the topic that the server creates for Kafka's tools.
const kafkaOffsets = "__consumer_offsets"

// add exports a topic, queue or stream under the given vhost name. It reports whether the lists
// in o are enough to recreate the object.
func (o *objects) add(b *broker.Broker, t *shard.Topic, vhost string) (whole bool) {
	if d, own := sqs.DefinitionOf(b.QueueOf(t.Partitions[0])); d != nil && len(t.Partitions) == 1 {
		o.sqsQueues, whole = append(o.sqsQueues, sqsInfo{d.Name, vhost, d.Attributes, d.Tags}), own
	}
	if d, own := kinesis.DefinitionOf(t); d != nil {
		d.Tenant = vhost
		o.kinesisStreams, whole = append(o.kinesisStreams, kinesisInfo{*d}), own
	}
	if whole || t.Definition != nil {
		return whole
	}
	if t.Name != kafkaOffsets {
		o.topics = append(o.topics, topicInfo{t.Name, vhost, new(int32(len(t.Partitions))), textsOf(t.Config)})
	}
	return true
}

// objectID names a topic, queue or stream.
type objectID struct{ vhost, name string }

// creating calls create, and adds the object to im.created if it did not exist before.
func (im *importing) creating(vhost, name string, create func() error) error {
	if !im.to.HasVhost(vhost) {
		return fmt.Errorf("there is no vhost '%s'; list it under 'vhosts', or create it with 'polylog vhost create'", vhost)
	}
	existed := im.to.TopicOf(vhost, name) != nil
	err := create()
	if err == nil && !existed {
		im.created.Store(objectID{vhost, name}, true)
	}
	return kept(err)
}

// hasCreated reports whether this import has created an object.
func (im *importing) hasCreated(id objectID) bool {
	_, created := im.created.Load(id)
	return created
}

// define creates an object as one protocol defines it. If an earlier list has created the object, put is told to add
// that protocol's settings instead.
func (im *importing) define(vhost, name string, put func(adds bool) error) error {
	if im.hasCreated(objectID{vhost, name}) {
		return put(true)
	}
	return im.creating(vhost, name, func() error { return put(false) })
}

// vhostOf returns the vhost that a definition goes to. Unlike importing.home, it does not count
// a missing vhost for the report, because protocols without vhosts normally omit it.
func (im *importing) vhostOf(vhost string) string {
	return cmp.Or(im.vhost, vhost, metadata.DefaultTenant)
}

func (x *topicInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	return definition{called("topic", x.Name, x.Vhost), func(ctx context.Context) error {
		return im.creating(x.Vhost, x.Name, func() error { return x.create(ctx, im.to, im.displaced[objectID{x.Vhost, x.Name}] != nil) })
	}}
}

// create creates the topic. If the parameter displaced is set, the topic may get a Kafka name
// that differs from its own name.
func (x *topicInfo) create(ctx context.Context, d *ops.Definer, displaced bool) error {
	t := metadata.NewTopic{Tenant: x.Vhost, Name: x.Name, Partitions: -1, Replication: -1, Config: x.Config.config(), AnyKafkaName: displaced}
	if x.Partitions != nil {
		t.Partitions = *x.Partitions
	}
	if t.Partitions == 0 {
		return errors.New("partitions is 0; give at least 1, or leave it out for the server's default")
	}
	err := d.CreateTopic(ctx, t)
	has := d.TopicOf(x.Vhost, x.Name)
	switch {
	case !errors.Is(err, broker.ErrTopicExists) || has == nil:
		return err
	case has.Definition != nil:
		return errors.New("a queue or a stream has that name")
	case t.Partitions > 0 && int(t.Partitions) != len(has.Partitions):
		return fmt.Errorf("%w: it has %d partitions", broker.ErrNotEquivalent, len(has.Partitions))
	}
	return compareConfig(has.Config, t.Config)
}

func (x *sqsInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	d := sqs.Definition{Tenant: x.Vhost, Name: x.Name, Attributes: x.Attributes, Tags: x.Tags}
	what := called("SQS queue", d.Name, d.Tenant)
	return definition{what, func(context.Context) error {
		moved := im.vhost != "" && d.MoveRedriveSources()
		if err := im.define(d.Tenant, d.Name, func(adds bool) error { return im.to.DefineSQSQueue(d, adds) }); err != nil {
			return err
		}
		created := func(name string) bool { return im.hasCreated(objectID{d.Tenant, name}) }
		if moved && created(d.Name) {
			im.note(what, importWarning{errors.New("the sourceQueueArns of its RedriveAllowPolicy now name the queues of this vhost")})
		}
		im.afterwards(definition{"redrive policy of " + what, func(context.Context) error {
			return pass(kept(im.to.SetRedrivePolicy(d, created)), sqs.ErrNoDeadLetterQueue)
		}})
		return nil
	}}
}

func (x *kinesisInfo) definition(im *importing) definition {
	x.Tenant = im.vhostOf(x.Tenant)
	what := called("Kinesis stream", x.Name, x.Tenant)
	return definition{what, func(ctx context.Context) error {
		err := im.define(x.Tenant, x.Name, func(adds bool) error { return im.to.DefineKinesisStream(ctx, &x.Definition, adds) })
		if t := im.to.TopicOf(x.Tenant, x.Name); err == nil && t != nil && x.ClosedShards > 0 && im.hasCreated(objectID{x.Tenant, x.Name}) {
			im.note(what, importWarning{fmt.Errorf("its splits and merges are not restored, so shard ids, Kafka partitions and Redis keys may differ: "+
				"its shards are all open and end with number %d", len(t.Partitions)-1)})
		}
		return err
	}}
}

// warnOfFIFOName warns about a standard queue that SQS clients will mistake for a FIFO queue.
// The queue is not made FIFO: the name means nothing to RabbitMQ clients, which would then get
// one message at a time.
func (im *importing) warnOfFIFOName(x *Queue) {
	q := im.broker.Queue(x.Vhost, x.Name)
	if strings.HasSuffix(x.Name, ".fifo") && (q == nil && im.plan != nil || q != nil && !q.OwnSettings().Grouped) {
		im.note(called("queue", x.Name, x.Vhost), importWarning{errors.New(
			"it is a standard queue despite its name; for an SQS FIFO queue, delete it and list it under 'sqs_queues' instead of 'queues'")})
	}
}
