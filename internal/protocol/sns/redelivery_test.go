package sns

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestRetryOfAClaimedMessageFillsTheGaps(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t.fifo", "FifoTopic=true", "ContentBasedDeduplication=true")
	c.queue("full", func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 1, queues.RejectPublish })
	c.subscribe(topic, "full")
	c.subscribe(topic, "other")
	c.ok("Publish", topic, "Message=one", "MessageGroupId=g")
	c.want("Throttled", "Publish", topic, "Message=two", "MessageGroupId=g")
	c.await(func(done func(error)) { c.broker.EmptyQueue(nil, c.broker.Queue("", "full"), done) })
	id := elements(c.ok("Publish", topic, "Message=two", "MessageGroupId=g"), "MessageId")[0]
	for queue, n := range map[string]int{"full": 1, "other": 2} {
		if got := c.bodies(queue); len(got) != n || !strings.Contains(got[n-1], id) {
			t.Errorf("%s holds %q, want the id %s in the last of %d", queue, got, id, n)
		}
	}
}

func TestEachSubscriptionLeavesItsOwnDeadLetter(t *testing.T) {
	c := newClient(t)
	for _, kind := range []struct {
		suffix              string
		attributes, message []string
	}{
		{"", nil, nil},
		{".fifo", []string{"FifoTopic=true", "ContentBasedDeduplication=true"}, []string{"MessageGroupId=g"}},
	} {
		topic, letters := c.topic("t"+kind.suffix, kind.attributes...), "letters"+kind.suffix
		c.subscribe(topic, letters, raw)
		for queue, form := range map[string]string{"a": raw, "b": raw, "c": "RawMessageDelivery=false", "d": "RawMessageDelivery=false"} {
			c.ok("Subscribe", subscribing(topic, queue+kind.suffix, form, `RedrivePolicy={"deadLetterTargetArn":"`+queuePrefix+letters+`"}`)...)
		}
		c.ok("Publish", append(kind.message, topic, "Message=hello")...)
		if got := strings.Join(c.bodies(letters), " "); strings.Count(got, "hello") != 5 || strings.Count(got, `"Message":"hello"`) != 2 {
			t.Errorf("%s holds %s, want its own message, two raw dead letters and two wrapped ones", letters, got)
		}
	}

	routes, err := c.broker.Queues.NewRouter("").Route([]byte("t"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	plain, forms, err := c.broker.SNS.Select(routes.Selection, &record.Record{Value: []byte("hello")})
	var bodies string
	for _, f := range forms {
		bodies += string(f.Record.Value)
	}
	if len(plain) != 1 || strings.Count(bodies, "hello") != 4 || strings.Count(bodies, `"Message":"hello"`) != 2 || err != nil {
		t.Errorf("another protocol's record goes to %d queues, and has the dead letters %s: %v", len(plain), bodies, err)
	}
}

// The broker moves a dead letter as one record, so a queue that stands in for two others gets it once.
func TestMovedRecordReachesADeadLetterQueueOnce(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	c.queue("letters")
	for _, queue := range []string{"a", "b"} {
		c.ok("Subscribe", subscribing(topic, queue, raw, `RedrivePolicy={"deadLetterTargetArn":"`+queuePrefix+`letters"}`)...)
	}
	routes, err := c.broker.Queues.NewRouter("").Route([]byte("t"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if to, err := c.broker.SNS.Unwrapped(routes.Selection, &record.Record{Value: []byte("hello")}); len(to) != 1 || err != nil {
		t.Errorf("the record goes to %d queues: %v", len(to), err)
	}
}

func TestRepeatAfterAChangeOfTheScope(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t.fifo", "FifoTopic=true")
	c.queue("full", func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 1, queues.RejectPublish })
	c.subscribe(topic, "full", raw)
	c.subscribe(topic, "other", raw)
	message := func(id, group string) []string {
		return []string{topic, "Message=" + id, "MessageDeduplicationId=" + id, "MessageGroupId=" + group}
	}
	empty := func() { c.await(func(done func(error)) { c.broker.EmptyQueue(nil, c.broker.Queue("", "full"), done) }) }
	first := elements(c.ok("Publish", message("whole", "g")...), "MessageId")[0]
	c.want("Throttled", "Publish", message("partial", "g")...)
	c.want("a retry after five minutes repeats it there", "Publish", message("partial", "g")...)
	c.ok("SetTopicAttributes", topic, "AttributeName=FifoThroughputScope", "AttributeValue=MessageGroup")
	empty()
	c.want(first, "Publish", message("whole", "g")...)
	c.ok("Publish", message("partial", "g")...)
	c.holds("full", "partial")
	for _, group := range []string{"g", "h", "h"} {
		empty()
		c.ok("Publish", message("later", group)...)
	}
	c.holds("other", "whole", "partial", "later", "later")
}
