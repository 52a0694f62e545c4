package sns

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func entry(name, value string) string { return "<key>" + name + "</key><value>" + value + "</value>" }

func TestTopicAttributes(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t", "FifoTopic=false", "DisplayName=Orders", "SQSSuccessFeedbackSampleRate=0")
	c.topic("t")
	c.topic("t", "FifoTopic=False", "DisplayName=Orders")
	for part, parameters := range map[string][]string{
		"already exists with different attributes": with([]string{"Name=t"}, "DisplayName=other"),
		"already exists with different tags":       {"Name=t", "Tags.member.1.Key=k", "Tags.member.1.Value=v"},
		"Topic names must":                         {"Name=u.fifo"},
		"Fifo Topic names must":                    with([]string{"Name=u"}, "FifoTopic=true"),
		"only be set for FIFO":                     with([]string{"Name=u"}, "ContentBasedDeduplication=true"),
		"ArchivePolicy: it is not supported":       with([]string{"Name=u.fifo"}, "FifoTopic=true", `ArchivePolicy={"MessageRetentionPeriod":1}`),
		`no attribute "Tags"`:                      with([]string{"Name=u"}, "Tags={}"),
	} {
		c.want(part, "CreateTopic", parameters...)
	}
	c.want("__default_policy_ID", "GetTopicAttributes", topic)
	c.ok("SetTopicAttributes", topic, "AttributeName=Policy", `AttributeValue={"a": 1}`)
	c.want("cannot be changed", "SetTopicAttributes", topic, "AttributeName=FifoTopic", "AttributeValue=true")
	c.want(entry("Policy", `{"a":1}`), "GetTopicAttributes", topic)
	c.want(entry("DisplayName", "Orders"), "GetTopicAttributes", topic)
	c.want("<Topics><member><TopicArn>"+topicPrefix+"t</TopicArn></member></Topics>", "ListTopics")
	c.want("AddPermission is not supported", "AddPermission", topic)
}

func TestConcurrentTagsAreAllKept(t *testing.T) {
	c := newClient(t)
	c.topic("t")
	const resource = "ResourceArn=" + topicPrefix + "t"
	var tagging sync.WaitGroup
	for i := range 50 {
		tagging.Go(func() { c.ask("TagResource", resource, fmt.Sprint("Tags.member.1.Key=", i), "Tags.member.1.Value=") })
	}
	tagging.Wait()
	c.want("TagLimitExceeded", "TagResource", resource, "Tags.member.1.Key=more", "Tags.member.1.Value=v")
	c.want("<UntagResourceResult>", "UntagResource", resource, "TagKeys.member.1=7")
	if answer := c.ok("ListTagsForResource", resource); len(elements(answer, "Value")) != 49 || slices.Contains(elements(answer, "Key"), "7") {
		t.Errorf("the tags are %s", answer)
	}
	c.want("ResourceNotFound", "ListTagsForResource", resource+"x")
}

func TestSubscriptions(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	s := c.subscribe(topic, "q", raw, `FilterPolicy={"a":["b"]}`)
	if again := c.subscribe(topic, "q", `FilterPolicy={ "a": ["b"] }`); again != s {
		t.Errorf("%s, then %s", s, again)
	}
	c.want(strings.TrimPrefix(s, "SubscriptionArn="), "Subscribe", topic, "Protocol=sqs", "Endpoint=http://localhost:9324/000000000000/q")
	c.queue("q.fifo")
	for part, parameters := range map[string][]string{
		"already exists":         subscribing(topic, "q", "RawMessageDelivery=false"),
		"1 to 255 bytes":         subscribing(topic, strings.Repeat("q", 256)),
		"FIFO SQS Queues can no": subscribing(topic, "q.fifo"),
		"FilterPolicy":           subscribing(topic, "q", `FilterPolicy={"a":[{"unknown":1}]}`),
		"only to SQS queues":     {topic, "Protocol=email", "Endpoint=ann@example.com"},
		"topic's account":        {topic, "Protocol=sqs", "Endpoint=arn:aws:sqs:us-east-1:111111111111:q"},
	} {
		c.want(part, "Subscribe", parameters...)
	}
	nested := []string{s, "AttributeName=FilterPolicy", `AttributeValue={"a":{"b":["c"]}}`}
	c.want("InvalidParameter", "SetSubscriptionAttributes", nested...)
	c.ok("SetSubscriptionAttributes", s, "AttributeName=FilterPolicyScope", "AttributeValue=MessageBody")
	c.ok("SetSubscriptionAttributes", nested...)
	c.want("InvalidParameter", "SetSubscriptionAttributes", s, "AttributeName=FilterPolicyScope", "AttributeValue=MessageAttributes")
	c.want(entry("RawMessageDelivery", "true"), "GetSubscriptionAttributes", s)
	c.want(entry("SubscriptionsConfirmed", "1"), "GetTopicAttributes", topic)
	for range 2 {
		c.ok("Unsubscribe", s)
		c.want("Subscription does not exist", "GetSubscriptionAttributes", s)
	}

	c.subscribe(topic, "q")
	c.await(func(done func(error)) {
		c.broker.DeleteQueue(metadata.Deleter{}, c.broker.Queue("", "q"), false, false, func(_ int64, err error) { done(err) })
	})
	c.want(strings.TrimPrefix(s, "SubscriptionArn="), "ListSubscriptionsByTopic", topic)
	c.subscribe(topic, "q")
	c.want(entry("SubscriptionsConfirmed", "1"), "GetTopicAttributes", topic)
	c.ok("DeleteTopic", topic)
	c.ok("DeleteTopic", topic)
	c.want("<Subscriptions></Subscriptions>", "ListSubscriptionsByTopic", c.topic("t"))
}

func TestPages(t *testing.T) {
	c := newClient(t)
	for i := range maxListed + 2 {
		c.topic(fmt.Sprintf("t%03d", i))
	}
	first := c.ok("ListTopics")
	c.ok("DeleteTopic", "TopicArn="+topicPrefix+"t000")
	second := c.ok("ListTopics", "NextToken="+elements(first, "NextToken")[0])
	got := elements(second, "TopicArn")
	if len(elements(first, "TopicArn")) != maxListed || len(got) != 2 || strings.Contains(second, "NextToken") {
		t.Errorf("the second page is %s", second)
	}
	for _, token := range []string{"junk", "!", "dDA1MA", elements(first, "NextToken")[0] + "A"} {
		for _, action := range []string{"ListTopics", "ListSubscriptions", "ListSubscriptionsByTopic"} {
			c.want("Invalid parameter: NextToken", action, "NextToken="+token, "TopicArn="+topicPrefix+"t001")
		}
	}
}

func TestPermissions(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	s, resource := c.subscribe(topic, "q", raw), "ResourceArn="+topicPrefix+"t"
	changes := [][]string{
		append([]string{"Subscribe"}, subscribing(topic, "q")...),
		{"Unsubscribe", s},
		{"SetSubscriptionAttributes", s, "AttributeName=RawMessageDelivery", "AttributeValue=false"},
	}
	for permission, requests := range map[string][][]string{
		"create t":   {{"CreateTopic", "Name=t"}},
		"delete t":   {{"DeleteTopic", topic}},
		"alter t":    {{"SetTopicAttributes", topic, "AttributeName=DisplayName"}, {"TagResource", resource}, {"UntagResource", resource}},
		"describe t": {{"GetTopicAttributes", topic}, {"ListSubscriptionsByTopic", topic}, {"GetSubscriptionAttributes", s}, {"ListTagsForResource", resource}},
		"produce t":  {{"Publish", topic, "Message=m"}, append([]string{"PublishBatch"}, batch(topic, "", "m")...)},
		"consume t":  changes,
		"produce q":  changes,
	} {
		c.denied.Store(permission)
		for _, r := range requests {
			c.want("<Code>AuthorizationError</Code>", r[0], r[1:]...)
		}
	}
	c.denied.Store("produce t")
	c.want("may not publish to the topic", "Publish", topic, "Message=m")
	c.denied.Store("describe t")
	c.want("<Topics></Topics>", "ListTopics")
	c.want("<Subscriptions></Subscriptions>", "ListSubscriptions")
	c.holds("q")
}

// AMQP, imports of definitions and mirrors declare and bind with arguments.
func TestExchangesAndBindingsAreTopicsAndSubscriptions(t *testing.T) {
	c := newClient(t)
	arguments := func(name, value string) route.Table { return route.AppendText(nil, "x-sns-"+name, value) }
	declare := func(name, kind string, t route.Table) error {
		_, err := broker.AwaitValue(func(done func(bool, error)) {
			c.broker.Metadata.DeclareExchange(nil, &metadata.ExchangeSpec{Name: name, Type: kind, Durable: true, Arguments: t}, done)
		})
		return err
	}
	bind := func(key string, t route.Table) error {
		return broker.Await(func(done func(error)) {
			c.broker.Metadata.Bind(nil, &metadata.Binding{Source: "t", Destination: "q", Key: key, Arguments: t}, 0, done)
		})
	}
	c.queue("q")
	for i, x := range []struct{ got, want error }{
		{declare("t", "fanout", arguments("DisplayName", "kept")), nil},
		{declare("t", "fanout", nil), nil},
		{declare("t", "fanout", arguments("DisplayName", "other")), broker.ErrNotEquivalent},
		{declare("direct", "direct", arguments("DisplayName", "d")), broker.ErrInvalidArgument},
		{declare("direct", "direct", nil), nil},
		{declare("plain.fifo", "fanout", nil), nil},
		{bind("k", arguments("FilterPolicy", "no JSON")), broker.ErrInvalidArgument},
		{bind("k", arguments("Filterpolicy", `{"a":["b"]}`)), broker.ErrInvalidArgument},
		{bind("k", arguments("FilterPolicy", `{"a":["b"]}`)), nil},
		{bind("k", arguments("FilterPolicy", `{"a":["c"]}`)), broker.ErrNotEquivalent},
	} {
		if !errors.Is(x.got, x.want) {
			t.Errorf("step %d: %v, want %v", i, x.got, x.want)
		}
	}
	topic := c.topic("t")
	c.want("no topic has this name", "CreateTopic", "Name=direct")
	c.want("no topic has this name", "CreateTopic", with([]string{"Name=plain.fifo"}, "FifoTopic=true")...)
	c.want(entry("DisplayName", "kept"), "GetTopicAttributes", topic)
	c.want(entry("FilterPolicy", `{"a":["b"]}`), "GetSubscriptionAttributes", c.subscribe(topic, "q", raw))
	c.ok("Publish", topic, "Message=filtered out")
	c.ok("Publish", attributed(topic, "raw", "a", "String", "b")...)
	c.holds("q", "raw")
}

func TestThroughputScopeChangesOneWay(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t.fifo", "FifoTopic=true")
	for _, step := range [][2]string{
		{"Topic", "AttributesResponse>"},
		{"MessageGroup", "AttributesResponse>"},
		{"MessageGroup", "AttributesResponse>"},
		{"Topic", "cannot be changed back"},
		{"", "cannot be changed back"},
	} {
		c.want(step[1], "SetTopicAttributes", topic, "AttributeName=FifoThroughputScope", "AttributeValue="+step[0])
	}
}

// bound declares the exchange t and binds the queue q to it, as an AMQP application does.
func (c *client) bound(arguments route.Table) *metadata.Binding {
	c.t.Helper()
	c.queue("q")
	c.await(func(done func(error)) {
		c.broker.Metadata.DeclareExchange(nil, &metadata.ExchangeSpec{Name: "t", Type: "fanout", Durable: true}, func(_ bool, err error) {
			done(err)
		})
	})
	b := &metadata.Binding{Source: "t", Destination: "q", Arguments: arguments}
	c.await(func(done func(error)) { c.broker.Metadata.Bind(nil, b, 0, done) })
	return b
}

func TestApplicationFindsItsAlteredBinding(t *testing.T) {
	c := newClient(t)
	own := route.AppendText(nil, "own", "1")
	b, topic := c.bound(own), c.topic("t")
	c.ok("SetSubscriptionAttributes", c.subscribe(topic, "q", raw), "AttributeName=FilterPolicy", `AttributeValue={"a":["b"]}`)
	c.bound(own)
	c.want(entry("SubscriptionsConfirmed", "1"), "GetTopicAttributes", topic)
	c.ok("Publish", topic, "Message=filtered out")
	c.holds("q")

	c.bound(route.AppendText(nil, "own", "2"))
	c.want(entry("SubscriptionsConfirmed", "2"), "GetTopicAttributes", topic)
	for range 2 {
		c.await(func(done func(error)) { c.broker.Unbind(nil, b, nil, done) })
		c.want(entry("SubscriptionsConfirmed", "1"), "GetTopicAttributes", topic)
	}
	c.ok("Publish", topic, "Message=for the other binding")
	c.holds("q", "for the other binding")
}

func TestRefusedAndEmptyChanges(t *testing.T) {
	c := newClient(t)
	c.bound(nil)
	c.queue("other")
	c.await(func(done func(error)) {
		spec := &broker.QueueSpec{
			Name:      "stream",
			Durable:   true,
			Arguments: route.AppendText(nil, "x-queue-type", "stream"),
			Settings:  queues.DefaultQueueSettings(),
		}
		c.broker.DeclareQueue(nil, spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	})
	topic, resource := c.topic("t"), "ResourceArn="+topicPrefix+"t"
	s := c.subscribe(topic, "q", raw)
	long := `{"a":["` + strings.Repeat("x", route.MaxTableLen-20) + `"]}`
	c.want("FIFO SQS Queues can no", "Subscribe", subscribing(topic, "missing.fifo")...)
	c.want("SQS does not serve", "Subscribe", subscribing(topic, "stream")...)
	c.want("already exists", "Subscribe", subscribing(topic, "q", "RawMessageDelivery=false")...)
	c.want("longer than 65536 bytes", "Subscribe", subscribing(topic, "other", "FilterPolicy="+long)...)
	c.want("longer than 65536 bytes", "SetSubscriptionAttributes", s, "AttributeName=FilterPolicy", "AttributeValue="+long)
	c.want("longer than 65536 bytes", "SetTopicAttributes", topic, "AttributeName=DeliveryPolicy", "AttributeValue="+long)
	c.want("already exists", "CreateTopic", with([]string{"Name=t"}, "DisplayName=other")...)
	c.want("amq.", "CreateTopic", with([]string{"Name=amq.fifo"}, "FifoTopic=true")...)
	c.want("cannot be changed", "SetTopicAttributes", topic, "AttributeName=FifoTopic", "AttributeValue=true")
	c.ok("UntagResource", resource, "TagKeys.member.1=missing")
	c.ok("SetSubscriptionAttributes", s, "AttributeName=RawMessageDelivery", "AttributeValue=true")
}
