package sns

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestErrorNamesTheRefusingQueue(t *testing.T) {
	alone, _ := brokertest.RunningAlone(t)
	for name, b := range map[string]*broker.Broker{"alone": alone, "gateway": brokertest.RunningCluster(t, nil).Gateway} {
		t.Run(name, func(t *testing.T) {
			c := newClientOf(t, b)
			topic := c.topic("t")
			for i := range 40 { // the full queue shares its shard with earlier and later ones
				queue := fmt.Sprint("q", i)
				c.queue(queue, func(s *queues.QueueSettings) {
					s.MaxLength, s.Overflow = 9, queues.RejectPublish
					if i == 20 {
						s.MaxLength = 1
					}
				})
				c.subscribe(topic, queue)
			}
			c.ok("Publish", topic, "Message=m")
			c.want(`"q20" failed: a queue is full`, "Publish", topic, "Message=m")
			c.want(`"q20" failed: a queue is full`, "PublishBatch", batch(topic, "", "m")...)

			topic = c.topic("u")
			c.subscribe(topic, "ended")
			c.await(func(done func(error)) {
				b.Queues.Publish(&queues.Publish{
					Batch: brokertest.Batch("last"), Conditions: shard.Conditions{ID: record.EntryID{Time: -1, Seq: math.MaxUint64}},
					Targets: []*queues.Queue{b.Queue("", "ended")}, Done: func(p *queues.Publish) { done(p.Err) },
				})
			})
			c.want(`"ended" failed: the last possible entry id`, "Publish", topic, "Message=m")
		})
	}
}

func TestFullQueueAsksForARetryOnlyIfThatRepeatsNothing(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	c.queue("full", func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 1, queues.RejectPublish })
	c.subscribe(topic, "full", raw)
	c.subscribe(topic, "filtered", `FilterPolicy={"a":[1]}`)
	c.ok("Publish", topic, "Message=first")
	c.want("<Code>Throttled<", "Publish", topic, "Message=m")
	c.want("<Code>Throttled<", "PublishBatch", batch(topic, "", "m")...)

	c.subscribe(topic, "healthy", raw)
	c.want("<Code>InvalidState<", "Publish", topic, "Message=single")
	c.want("<SenderFault>true<", "PublishBatch", batch(topic, "", "entry")...)
	c.holds("healthy", "single", "entry")
	c.holds("full", "first")
}

func TestCostlyMessageReachesNoQueue(t *testing.T) {
	c := newClient(t)
	topic := c.topic("t")
	c.subscribe(topic, "all", raw)
	for i := range 8 {
		c.subscribe(topic, fmt.Sprint("q", i),
			"FilterPolicyScope=MessageBody", `FilterPolicy={"a":[`+strings.Repeat(`{"wildcard":"*x*"},`, 149)+`1]}`)
	}
	body := `{"a":"` + strings.Repeat("y", 250_000) + `"}`
	c.want("Invalid parameter: the filter policies need too many comparisons", "Publish", topic, "Message="+body)

	routes, err := c.broker.Queues.NewRouter("").Route([]byte("t"), nil, nil)
	if err == nil {
		_, _, err = c.broker.SNS.Select(routes.Selection, &record.Record{Value: []byte(body)})
	}
	if !errors.Is(err, broker.ErrInvalidArgument) {
		t.Errorf("another protocol's record: %v", err)
	}

	gone, leave := context.WithCancel(t.Context())
	leave()
	n := &sns.Notification{Message: sqsmessage.Message{Body: []byte(body)}, Client: shard.ClientOf(gone)}
	_, err = broker.AwaitValue(func(done func(sns.Notified, error)) {
		c.broker.SNS.Notify(c.broker.SNS.Topic("", "t").Exchange, n, done)
	})
	if !strings.Contains(fmt.Sprint(err), "disconnected") {
		t.Errorf("after the client has left: %v", err)
	}
	c.holds("all")
}
