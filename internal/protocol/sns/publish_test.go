package sns

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sns"
)

const raw = "RawMessageDelivery=True"

func attributed(topic, body, name, dataType, value string) []string {
	const entry = "MessageAttributes.entry.1."
	return []string{
		topic, "Message=" + body, entry + "Name=" + name, entry + "Value.DataType=" + dataType, entry + "Value.StringValue=" + value,
	}
}

func TestPublishFiltersAndWraps(t *testing.T) {
	c := newClient(t)
	topic := c.topic("events")
	c.ok("Publish", topic, "Message=to nobody")
	c.subscribe(topic, "all", raw)
	c.subscribe(topic, "wrapped")
	c.subscribe(topic, "paid", raw, `FilterPolicy={"state":["paid"]}`, "FilterPolicyScope=MessageBody")
	large := c.subscribe(topic, "large", raw, `FilterPolicy={"n":[{"numeric":[">",9]}]}`)

	id := elements(c.ok("Publish", append(attributed(topic, "<ü>", "n", "Number", "10"), "Subject=s")...), "MessageId")[0]
	c.ok("Publish", attributed(topic, `{"state":"paid"}`, "n", "Number", "9")...)
	c.ok("SetSubscriptionAttributes", large, "AttributeName=FilterPolicy", "AttributeValue={}")
	c.ok("Publish", topic, "MessageStructure=json", `Message={"default":"d","sqs":"q"}`)
	c.holds("all", "<ü>", `{"state":"paid"}`, "q")
	c.holds("paid", `{"state":"paid"}`)
	c.holds("large", "<ü>", "q")

	var e struct {
		Type, MessageID, TopicArn, Subject, Message, SigningCertURL string
		MessageAttributes                                           map[string]struct{ Type, Value string }
	}
	body := c.bodies("wrapped")[0]
	err := json.Unmarshal([]byte(body), &e)
	if err != nil || e.Type != "Notification" || e.MessageID != id || e.TopicArn != topicPrefix+"events" ||
		e.Subject != "s" || e.Message != "<ü>" || e.SigningCertURL == "" || fmt.Sprint(e.MessageAttributes) != "map[n:{Number 10}]" {
		t.Errorf("the envelope of %s is %s: %v", id, body, err)
	}
}

func TestInvalidMessagesReachNoQueue(t *testing.T) {
	c := newClient(t)
	topic, fifo := c.topic("t"), c.topic("t.fifo", "FifoTopic=true")
	c.subscribe(topic, "q")
	c.subscribe(fifo, "q")
	half := strings.Repeat("x", sns.MaxNotification/2)
	for part, parameters := range map[string][]string{
		"Empty message":                       {topic},
		"Message too long":                    attributed(topic, half, "a", "String", half),
		"Invalid characters":                  {topic, "Message=\x01"},
		"Subject":                             {topic, "Message=m", "Subject=two\nlines"},
		"ParameterValueInvalid":               attributed(topic, "m", "n", "Number", "many"),
		"No default entry":                    {topic, `Message={"sqs":"q"}`, "MessageStructure=json"},
		"not valid for this topic type":       {topic, "Message=m", "MessageDeduplicationId=d"},
		"MessageGroupId parameter is require": {fifo, "Message=m", "MessageDeduplicationId=d"},
		"ContentBasedDeduplication":           {fifo, "Message=m", "MessageGroupId=g"},
		"sends no SMS":                        {"PhoneNumber=+15550100", "Message=m"},
		"Topic does not exist":                {topic + "x", "Message=m"},
		"must be named":                       {topic, "Message=m", "MessageAttributes.1.Name=a"},
	} {
		c.want(part, "Publish", parameters...)
	}
	c.want("EmptyBatchRequest", "PublishBatch", topic, "PublishBatchRequestEntries=")
	c.want("TooManyEntriesInBatchRequest", "PublishBatch", batch(topic, "", strings.Split("abcdefghijk", "")...)...)
	c.want("BatchRequestTooLong", "PublishBatch", batch(topic, "", half, half, "x")...)
	c.holds("q")
}

// batch returns the parameters of a PublishBatch, in one group unless that is "".
func batch(topic, group string, bodies ...string) []string {
	all := []string{topic}
	for i, body := range bodies {
		entry := fmt.Sprintf("PublishBatchRequestEntries.member.%d.", i+1)
		all = append(all, fmt.Sprint(entry, "Id=e", i), entry+"Message="+body)
		if group != "" {
			all = append(all, entry+"MessageGroupId="+group)
		}
	}
	return all
}

func TestFailedEntryHoldsBackItsGroup(t *testing.T) {
	c := newClient(t)
	topic, fifo := c.topic("t"), c.topic("t.fifo", "FifoTopic=true", "ContentBasedDeduplication=true")
	c.subscribe(topic, "q", raw)
	c.subscribe(fifo, "q.fifo", raw)
	c.ok("PublishBatch", batch(topic, "g", "a", "\x01", "c")...)
	c.holds("q", "a", "c")
	codes := elements(c.ok("PublishBatch", batch(fifo, "g", "a", "\x01", "c")...), "Code")
	if !slices.Equal(codes, []string{"InvalidParameter", "ServiceUnavailable"}) {
		t.Errorf("the failures are %q", codes)
	}
	c.holds("q.fifo", "a")
}

func TestDeduplicationScopes(t *testing.T) {
	c := newClient(t)
	publish := func(topic, body, group string) {
		c.ok("Publish", topic, "Message="+body, "MessageGroupId="+group, "MessageDeduplicationId=same")
	}
	byTopic, byGroup := c.topic("a.fifo", "FifoTopic=true"), c.topic("b.fifo", "FifoTopic=true", "FifoThroughputScope=MessageGroup")
	for _, topic := range []string{byTopic, byGroup} {
		c.subscribe(topic, "q.fifo", raw)
		c.subscribe(topic, "standard", raw)
		publish(topic, "first", "g")
		publish(topic, "repeat", "g")
		publish(topic, "other group", "h")
	}
	c.ok("DeleteTopic", byTopic)
	c.subscribe(c.topic("a.fifo", "FifoTopic=true"), "q.fifo", raw)
	publish(byTopic, "new topic", "g")
	c.holds("standard", "first", "first", "other group")
	c.holds("q.fifo", "first", "first", "other group", "new topic")
}

func TestRetryFillsTheGaps(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t.fifo", "FifoTopic=true", "ContentBasedDeduplication=true")
	c.queue("full", func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 1, queues.RejectPublish })
	c.subscribe(topic, "full", raw)
	c.subscribe(topic, "wrapped.fifo")
	c.ok("Publish", topic, "Message=one", "MessageGroupId=g")
	c.want("Throttled", "Publish", topic, "Message=two", "MessageGroupId=g")
	c.await(func(done func(error)) { c.broker.EmptyQueue(nil, c.broker.Queue("", "full"), done) })
	c.ok("Publish", topic, "Message=two", "MessageGroupId=g")
	c.ok("Publish", topic, "Message=two", "MessageGroupId=g") // the queue is full again, but has this message
	c.holds("full", "two")
	if got := c.bodies("wrapped.fifo"); len(got) != 2 || !strings.Contains(got[1], `"Message":"two"`) {
		t.Errorf("wrapped.fifo holds %q", got)
	}
}

func TestConcurrentPublishersHaveOneOrder(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t.fifo", "FifoTopic=true", "ContentBasedDeduplication=true")
	for _, queue := range []string{"a.fifo", "b.fifo", "c.fifo"} {
		c.subscribe(topic, queue)
	}
	var publishers sync.WaitGroup
	for p := range 8 {
		publishers.Go(func() {
			for i := range 10 {
				c.ask("Publish", topic, fmt.Sprint("Message=", p, " ", i), "MessageGroupId=g")
			}
		})
	}
	publishers.Wait()
	first := c.bodies("a.fifo")
	c.holds("b.fifo", first...)
	c.holds("c.fifo", first...)
	number := func(body string) string { _, rest, _ := strings.Cut(body, `"SequenceNumber":"`); return rest[:20] }
	if len(first) != 80 || !slices.IsSortedFunc(first, func(a, b string) int { return strings.Compare(number(a), number(b)) }) {
		t.Errorf("the sequence numbers of %d messages are out of order", len(first))
	}
}

// A filter policy that is replaced by one that also matches must not let a message slip.
func TestAlteringLosesNoMessage(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	s := c.subscribe(topic, "q", raw)
	var altering sync.WaitGroup
	altering.Go(func() {
		for i := range 40 {
			c.ask("SetSubscriptionAttributes", s, "AttributeName=FilterPolicy", fmt.Sprintf(`AttributeValue={"k":["v","%d"]}`, i))
		}
	})
	for range 40 {
		c.ok("Publish", attributed(topic, "m", "k", "String", "v")...)
	}
	altering.Wait()
	c.holds("q", slices.Repeat([]string{"m"}, 40)...)
	c.want(`["v","39"]`, "GetSubscriptionAttributes", s)
}

func TestTopicBehindAnotherTopic(t *testing.T) {
	c := newClient(t)
	first, second := c.topic("first"), c.topic("second")
	c.await(func(done func(error)) {
		c.broker.Metadata.Bind(nil, &metadata.Binding{Source: "first", Destination: "second", ToExchange: true}, 0, done)
	})
	c.subscribe(first, "both", raw, `FilterPolicy={"k":["v"]}`)
	c.subscribe(second, "both")
	c.ok("Publish", attributed(first, "matches", "k", "String", "v")...)
	c.ok("Publish", first, "Message=does not")
	if got := c.bodies("both"); len(got) != 2 || got[0] != "matches" || !strings.Contains(got[1], topicPrefix+"second") {
		t.Errorf("the queue holds %q", got)
	}
}

func TestSubscribeDoesNotTakeABindingForWrapped(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	c.queue("q")
	c.await(func(done func(error)) {
		c.broker.Metadata.Bind(nil, &metadata.Binding{Source: "t", Destination: "q", Key: "k"}, 0, done)
	})
	c.want("Attributes Reason: Subscription already exists", "Subscribe", subscribing(topic, "q")...)
	c.subscribe(topic, "q", raw)
}
