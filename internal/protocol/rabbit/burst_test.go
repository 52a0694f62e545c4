package rabbit_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// pair opens a connection that publishes, with a channel, and one that consumes
// the queue q.
func pair(t *testing.T, prefetch uint16, consume *wire.BasicConsume) (publisher, consumer *peer) {
	t.Helper()
	s := server(t, openBroker(t), nil)
	publisher, consumer = open(t, s), open(t, s)
	publisher.channel(1)
	consumer.channel(1)
	consumer.send(1, &wire.QueueDeclare{Queue: []byte("q"), Durable: true})
	expect[wire.QueueDeclareOk](consumer, 1)
	consumer.send(1, &wire.BasicQos{PrefetchCount: prefetch})
	expect[wire.BasicQosOk](consumer, 1)
	consumer.send(1, consume)
	expect[wire.BasicConsumeOk](consumer, 1)
	return publisher, consumer
}

// TestOutrun publishes to a queue with a lagging consumer until the publisher is throttled. A
// connection that also consumes is not throttled.
func TestOutrun(t *testing.T) {
	publisher, consumer := pair(t, 1, &wire.BasicConsume{Queue: []byte("q"), ConsumerTag: []byte("c")})
	m := message0(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, strings.Repeat("x", 100_000))
	for range 170 { // 17 MB
		publisher.raw(m)
		publisher.s.AwaitPending()
	}
	if publisher.s.Phase() != rabbit.Running {
		t.Fatal("the publisher was refused")
	}
	for asked, end := false, time.Now().Add(20*time.Second); !asked; {
		if time.Now().After(end) {
			t.Fatal("the publisher is not asked to give way")
		}
		tag := expect[wire.BasicDeliver](consumer, 1).DeliveryTag
		consumer.content(1)
		consumer.send(1, &wire.BasicAck{DeliveryTag: tag})
		publisher.raw(m)
		publisher.s.AwaitPending()
		queue := publisher.s.Behind()
		if q := publisher.s.LaggingQueue(); q != nil {
			asked = true
			consumer.s.SetBehind(queue)
		}
	}
	if consumer.s.LaggingQueue() != nil {
		t.Error("a connection that consumes is asked to give way")
	}
}

// The allocations for publishing and consuming a burst must not grow with its number of
// messages.
func TestMessagesAllocateNothing(t *testing.T) {
	t.Run("without rules", func(t *testing.T) { checkBurstAllocations(t, nil) })
	t.Run("with a denial", func(t *testing.T) {
		checkBurstAllocations(t, []access.Rule{{
			Principal: access.GuestName,
			Type:      access.Topic,
			Matching:  access.Literal,
			Name:      "other",
			Operation: access.OpAll,
			Deny:      true,
			Host:      access.Any,
		}})
	})
}

func checkBurstAllocations(t *testing.T, rules []access.Rule) {
	t.Helper()
	publisher, consumer := pair(t, 0, &wire.BasicConsume{Queue: []byte("q"), ConsumerTag: []byte("c"), NoAck: true})
	if err := broker.Await(func(done func(error)) { publisher.server.Options().Broker.Metadata.PutRules(nil, rules, done) }); err != nil {
		t.Fatal(err)
	}
	const messages = 1000
	var burst []byte
	for range messages {
		burst = append(burst, message0(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "twelve bytes")...)
	}
	delivered := &consumer.s.Channel(1).Counters()[stats.DeliveredAuto]
	var spare []byte
	n := testing.AllocsPerRun(20, func() {
		before := delivered.Load()
		publisher.raw(burst)
		publisher.s.AwaitPending()
		for delivered.Load() < before+messages {
			<-consumer.s.Woken()
			consumer.s.GrantCredit()
			spare = consumer.s.TakeOutput(spare)
		}
	})
	if n > messages/2 {
		t.Errorf("%v allocations for %d messages", n, messages)
	}
}

// A direct reply bypasses the broker, and allocates nothing.
func TestDirectReplyAllocations(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.consume(1, rabbit.ReplyQueue, func(m *wire.BasicConsume) { m.NoAck = true })
	const messages = 100
	to := &wire.BasicPublish{RoutingKey: []byte(p.s.Channel(1).ReplyAddress())}
	burst := bytes.Repeat(message0(1, to, field.Properties{}, "answer"), messages)
	var spare []byte
	if n := testing.AllocsPerRun(20, func() { p.raw(burst); spare = p.s.TakeOutput(spare) }); n > messages/2 || len(spare) < len(burst) {
		t.Errorf("%v allocations and %d bytes for %d replies", n, len(spare), messages)
	}
}
