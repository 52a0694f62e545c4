package sns

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func (c *client) raiseLevel() {
	c.await(func(done func(error)) { c.broker.RequireLevel(member.Level3, done) })
}

// An earlier release checked nobody's right to write to a subscription's dead-letter queue.
func TestEarlierRedrivePolicyWaitsForAnAuthor(t *testing.T) {
	b, _ := brokertest.RunningAlone(t)
	c := newClientOf(t, b)
	topic, redrive := c.topic("t"), `RedrivePolicy={"deadLetterTargetArn":"`+queuePrefix+`letters"}`
	c.queue("letters")
	c.subscribe(topic, "q", raw, redrive)
	c.raiseLevel()
	c.await(func(done func(error)) {
		b.DeleteQueue(metadata.Deleter{}, b.Queue("", "q"), false, false, func(_ int64, err error) { done(err) })
	})
	c.ok("Publish", topic, "Message=dropped")
	c.ok("Subscribe", subscribing(topic, "q", raw, redrive)...)
	c.ok("Publish", topic, "Message=redriven")
	c.holds("letters", "redriven")
}

func TestRetryOfAClaimedMessageFillsTheGaps(t *testing.T) {
	c := newClient(t)
	c.raiseLevel()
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
