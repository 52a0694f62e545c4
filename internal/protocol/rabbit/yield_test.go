package rabbit_test

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// An idle consumer has credit in every partition, so it may be assigned more than its prefetch count.
func TestBusyWorkerOfATopicKeepsNoJobFromAnIdleOne(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.topic("events", 4)
	p.send(1, &wire.BasicQos{PrefetchCount: 1})
	expect[wire.BasicQosOk](p, 1)
	p.consume(1, "events", nil)
	p.quiet()
	const jobs = 20
	p.spread(0, jobs)
	tag, first := p.take(1)

	p.channel(2)
	p.consume(2, "events", nil)
	seen := map[string]bool{first: true}
	for range jobs - 1 {
		m := expect[wire.BasicDeliver](p, 2)
		_, body := p.content(2)
		if seen[body] || m.Redelivered {
			t.Errorf("%s: seen before %t, marked as redelivered %t", body, seen[body], m.Redelivered)
		}
		seen[body] = true
	}

	p.send(2, &wire.BasicCancel{ConsumerTag: []byte("events")})
	expect[wire.BasicCancelOk](p, 2)
	p.send(1, &wire.BasicAck{DeliveryTag: tag})
	p.spread(jobs, jobs+1)
	if _, body := p.take(1); body != fmt.Sprint(jobs) {
		t.Errorf("the first worker goes on with %s", body)
	}
}

// The channel's count is granted to each of its queues. The second queue's message is held, and credit is left.
func TestFullChannelKeepsNoJobFromAnIdleWorker(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.BasicQos{PrefetchCount: 2, Global: true})
	expect[wire.BasicQosOk](p, 1)
	for _, name := range []string{"urgent", "bulk"} {
		p.queue(1, wire.QueueDeclare{Queue: []byte(name), Durable: true})
		p.consume(1, name, nil)
	}
	publisher := open(t, p.server)
	publisher.put("urgent", "a", "b")
	p.delivered(1, 1, "a")
	p.delivered(1, 2, "b")
	publisher.put("bulk", "c")

	p.channel(2)
	p.consume(2, "bulk", nil)
	if p.delivered(2, 1, "c").Redelivered {
		t.Error("c is marked as redelivered")
	}

	p.send(2, &wire.BasicCancel{ConsumerTag: []byte("bulk")})
	expect[wire.BasicCancelOk](p, 2)
	p.send(1, &wire.BasicAck{Multiple: true})
	publisher.put("bulk", "d")
	p.delivered(1, 3, "d")
}
