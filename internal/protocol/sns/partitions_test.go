package sns

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const kinesisAttributes = `{"version":1,"kinesis":{}}`

// log creates a Kafka topic or a Kinesis stream.
func (c *client) log(name string, partitions int32, attributes []byte) {
	c.t.Helper()
	spec := []metadata.NewTopic{{Name: name, Partitions: partitions, Replication: -1, ProtocolAttributes: attributes}}
	c.await(func(done func(error)) {
		c.broker.Metadata.CreateTopics(nil, spec, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
}

func (c *client) bind(b *metadata.Binding) error {
	return broker.Await(func(done func(error)) { c.broker.Metadata.Bind(nil, b, 0, done) })
}

func (c *client) reshard(name string, shards int) error {
	t := c.broker.Metadata.Topic(name)
	cmd := &topic.Reshard{UUID: t.UUID, Next: t.Lineage().Next(), Steps: t.Lineage().Scale(shards)}
	_, err := broker.AwaitValue(func(done func(*shard.Topic, error)) { c.broker.Metadata.Reshard(nil, cmd, done) })
	return err
}

func TestGroupsArePlacedLikeKeys(t *testing.T) {
	c := newClient(t)
	arn := c.topic("t")
	c.subscribe(arn, "q", raw)
	c.log("kafka", 3, nil)
	c.log("kinesis", 3, []byte(kinesisAttributes))
	filter := route.Table(nil).WithSNSAttributes(map[string]string{route.FilterPolicy: "{}"})
	err := errors.Join(c.bind(&metadata.Binding{Source: "t", Destination: "kafka"}), c.bind(&metadata.Binding{
		Source:      "t",
		Destination: "kinesis",
		Arguments:   filter,
	}))
	if err != nil {
		t.Fatal(err)
	}
	for range 90 {
		c.ok("Publish", arn, "Message=no group")
	}
	kafka := c.broker.Metadata.Topic("kafka")
	for _, p := range slices.Concat(kafka.Partitions, c.broker.Metadata.Topic("kinesis").Partitions) {
		if len(c.bodiesIn(p)) == 0 {
			t.Errorf("partition %d of %s got no message", p.Number(), p.Topic().Name)
		}
	}
	for _, shards := range []int{3, 4, 2} {
		if shards != 3 {
			if err := c.reshard("kinesis", shards); err != nil {
				t.Fatal(err)
			}
		}
		stream := c.broker.Metadata.Topic("kinesis")
		for i := range 10 {
			group := fmt.Sprint(shards, "-", i)
			c.ok("Publish", arn, "Message="+group, "MessageGroupId="+group)
			for _, p := range []*shard.Partition{
				kafka.Partitions[murmur.Sum([]byte(group))%3],
				stream.Partitions[stream.KinesisShardOf([]byte(group)).Partition],
			} {
				if !slices.Contains(c.bodiesIn(p), group) {
					t.Errorf("partition %d of %s lacks %s", p.Number(), p.Topic().Name, group)
				}
			}
		}
	}
	if n := len(c.bodies("q")); n != 120 {
		t.Errorf("the queue holds %d messages", n)
	}
}

func TestFIFOSubscribersHaveOnePartition(t *testing.T) {
	c := newClient(t)
	arn := c.topic("t.fifo", "FifoTopic=true")
	c.log("many", 3, nil)
	for _, arguments := range []route.Table{nil, route.Table(nil).WithSNSAttributes(map[string]string{route.RawMessageDelivery: "false"})} {
		err := c.bind(&metadata.Binding{Source: "t.fifo", Destination: "many", Arguments: arguments})
		if !errors.Is(err, broker.ErrInvalidArgument) {
			t.Errorf("a binding with %q: %v", arguments, err)
		}
	}
	c.log("one", 1, []byte(kinesisAttributes))
	subscription := elements(c.ok("Subscribe", subscribing(arn, "one")...), "SubscriptionArn")[0]
	grown := broker.Await(func(done func(error)) {
		c.broker.Metadata.CreatePartitions(nil, []metadata.GrowTopic{{Name: "one", Partitions: 2}},
			false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	if split := c.reshard("one", 2); !errors.Is(grown, broker.ErrInvalidPartitions) || !errors.Is(split, broker.ErrInvalidPartitions) {
		t.Errorf("adding a partition: %v; splitting: %v", grown, split)
	}
	c.ok("Unsubscribe", "SubscriptionArn="+subscription)
	if err := c.reshard("one", 2); err != nil {
		t.Error(err)
	}
}

func TestFIFORetryAfterIndirectReshardIsRefused(t *testing.T) {
	c := newClient(t)
	arn := c.topic("t.fifo", "FifoTopic=true", "ContentBasedDeduplication=true")
	c.subscribe(arn, "q", raw)
	c.log("stream", 1, []byte(kinesisAttributes))
	c.ok("Subscribe", subscribing(c.topic("between"), "stream")...)
	if err := c.bind(&metadata.Binding{Source: "t.fifo", Destination: "between", ToExchange: true}); err != nil {
		t.Fatal(err)
	}
	c.ok("Publish", arn, "Message=first", "MessageGroupId=g")
	if err := c.reshard("stream", 2); err != nil {
		t.Fatal(err)
	}
	for _, body := range []string{"first", "second"} {
		c.want("cannot deduplicate across the partitions of 'stream'", "Publish", arn, "Message="+body, "MessageGroupId=g")
	}
	c.holds("q", "first")
}
