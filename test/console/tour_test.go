package console

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

const longName = "com.example.fulfilment.eu-west-1.warehouse.inventory.reservation-compensation-requested.v2.retry-30s"

// stops maps the name of each screenshot to the console page that it shows.
var stops = map[string]string{
	"overview":     "",
	"dead-letters": "dead-letters",
	"places":       "messages",
	"messages":     "messages?name=orders",
	"entries":      "messages?name=clicks:eu",
	"groups":       "groups",
	"group":        "group?name=billing",
	"redis-group":  "group?name=ranking&stream=clicks:eu",
	"queues":       "queues",
	"queue":        "queue?name=payments",
	"long-name":    "queue?name=" + longName,
	"topics":       "topics",
	"topic":        "topic?name=orders",
	"exchanges":    "exchanges",
	"exchange":     "exchange?name=amq.topic",
	"connections":  "connections",
	"users":        "users",
	"node":         "node",
}

// TestTour takes pictures of every page: of an empty server, under traffic, on a phone and
// with 10,000 queues. It takes minutes, since a consumer has to stall first.
func TestTour(t *testing.T) {
	if os.Getenv("SCREENSHOTS") == "" {
		t.Skip("SCREENSHOTS=folder runs it")
	}
	s := harness.Start(t, "--kafka-default-partitions", "3")
	t.Log("the console is at", s.HTTP())
	b := open(t, s.Address("http"))
	for name, page := range stops {
		if !strings.Contains(page, "?") {
			b.visit("empty-"+name, page)
		}
	}
	givenUp(t, s, b)
	kafkaTraffic(t, s)
	redisTraffic(t, s)
	conn := amqpTraffic(t, s)
	command(t, s, "", "health", "expect", "group/billing", "--max-lag", "30s")
	b.reach("group?name=billing", "Cause: hung")
	for name, page := range stops {
		b.visit("busy-"+name, page)
	}
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(390, 844)))
	for name, page := range stops {
		b.visit("phone-"+name, page)
	}
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(1440, 900)))
	ch, err := conn.Channel()
	check(t, err)
	for i := range 10_000 {
		_, err := ch.QueueDeclare(fmt.Sprintf("customer.%d.mail", i), true, false, false, false, nil)
		check(t, err)
	}
	b.visit("many-queues", "queues")
	b.quiet()
}

// visit takes the pictures of a page, which must fit the window's width.
func (b *browser) visit(name, page string) {
	b.to(page, "")
	b.shoot(name)
	if over, err := chromedp.Run(b.ctx, chromedp.Evaluate[int]("document.documentElement.scrollWidth - innerWidth")); err != nil || over > 0 {
		b.t.Errorf("%s is %d pixels too wide (%v)", name, over, err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// repeat calls step five times a second until the test ends.
func repeat(t *testing.T, step func(i int) error) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			if err := step(i); err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
			<-time.After(200 * time.Millisecond)
		}
	})
}

func order(i int) []byte {
	return fmt.Appendf(nil, `{"order":"A-%d","total":%d,"currency":"EUR","lines":[{"sku":"mug-%d","count":2}]}`, 58000+i, i*731%9000, i%7)
}

// kafkaTraffic has one group keep up, and another stop committing.
func kafkaTraffic(t *testing.T, s *harness.Server) {
	client := func(name string, more ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(more, kgo.SeedBrokers(s.Kafka()), kgo.AllowAutoTopicCreation(), kgo.ClientID(name))...)
		check(t, err)
		t.Cleanup(c.Close)
		return c
	}
	shop := client("shop")
	repeat(t, func(i int) error {
		return shop.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "customer-", i%50), Value: order(i)}).FirstErr()
	})
	for _, group := range []string{"billing", longName} {
		c := client(group+"-1", kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
		repeat(t, func(i int) error {
			if group == "billing" && i > 10 {
				return nil
			}
			return c.CommitRecords(t.Context(), c.PollFetches(t.Context()).Records()...)
		})
	}
}

// redisTraffic has a group read a third of what is added.
func redisTraffic(t *testing.T, s *harness.Server) {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ClientName: "ranker", ReadTimeout: patience})
	t.Cleanup(func() { _ = c.Close() })
	check(t, c.XGroupCreateMkStream(t.Context(), "clicks:eu", "ranking", "0").Err())
	repeat(t, func(i int) error {
		err := c.XAdd(t.Context(), &redis.XAddArgs{Stream: "clicks:eu", Values: []any{"page", "/mugs", "user", i}}).Err()
		if err != nil || i%3 != 0 {
			return err
		}
		return c.XReadGroup(t.Context(), &redis.XReadGroupArgs{
			Group:    "ranking",
			Consumer: "ranker-1",
			Streams:  []string{"clicks:eu", ">"},
			Count:    1,
		}).Err()
	})
}

// amqpTraffic has a consumer reject some messages, and a queue go unread.
func amqpTraffic(t *testing.T, s *harness.Server) *amqp.Connection {
	conn, err := amqp.Dial(s.AMQP())
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	for name, args := range map[string]amqp.Table{
		longName: nil, "payments.failed": nil, "payments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "payments.failed"},
	} {
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		check(t, err)
	}
	check(t, ch.QueueBind("payments", "order.*.placed", "amq.topic", false, nil))
	check(t, ch.QueueBind(longName, "order.#", "amq.topic", false, nil))
	deliveries, err := ch.Consume("payments", "cashier", false, false, false, false, nil)
	check(t, err)
	repeat(t, func(i int) error {
		message := amqp.Publishing{ContentType: "application/json", MessageId: fmt.Sprint("pay-", i), Body: order(i)}
		if err := ch.PublishWithContext(t.Context(), "amq.topic", "order.eu.placed", false, false, message); err != nil {
			return err
		}
		if i%37 == 0 {
			return (<-deliveries).Reject(false)
		}
		return (<-deliveries).Ack(false)
	})
	return conn
}
