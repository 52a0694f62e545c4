package rabbit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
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

// fullChannel returns a peer whose channel 1 has used its count of 1 for the queue "urgent", and also consumes "bulk".
func fullChannel(t *testing.T, bulkArguments field.Table) (worker, publisher *peer) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.BasicQos{PrefetchCount: 1, Global: true})
	expect[wire.BasicQosOk](p, 1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("urgent"), Durable: true})
	p.queue(1, wire.QueueDeclare{Queue: []byte("bulk"), Durable: true, Arguments: bulkArguments})
	p.consume(1, "urgent", nil)
	p.consume(1, "bulk", nil)
	publisher = open(t, p.server)
	publisher.put("urgent", "a")
	p.delivered(1, 1, "a")
	return p, publisher
}

func TestChannelThatStaysFullGivesUpItsCredit(t *testing.T) {
	p, publisher := fullChannel(t, nil)
	publisher.channel(1)
	publisher.get(1, "bulk", "") // consume-ok precedes the update of the counts, and this answer follows it
	bulk := p.server.Options().Broker.Queue("", "bulk")
	for unused, changed := bulk.UnusedCredit(); unused; unused, changed = bulk.UnusedCredit() {
		select {
		case <-changed:
		case <-time.After(10 * time.Second):
			t.Fatal("the credit stays")
		}
	}
	publisher.put("bulk", "b", "c")
	publisher.get(1, "bulk", "b")
	p.send(1, &wire.BasicAck{DeliveryTag: 1})
	p.delivered(1, 2, "c")
}

func TestHeldJobIsNotChargedWithItsWorkersEnd(t *testing.T) {
	for name, leave := range map[string]func(*peer){
		"cancel": func(p *peer) {
			p.send(1, &wire.BasicCancel{ConsumerTag: []byte("bulk")})
			expect[wire.BasicCancelOk](p, 1)
		},
		"close": func(p *peer) {
			p.send(1, &wire.ChannelClose{})
			expect[wire.ChannelCloseOk](p, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p, publisher := fullChannel(t, field.Table(nil).AppendString("x-queue-type", "quorum").AppendInt("x-delivery-limit", 0))
			publisher.put("bulk", "b")
			leave(p)
			p.channel(2)
			p.consume(2, "bulk", nil)
			if p.delivered(2, 1, "b").Redelivered {
				t.Error("b is marked as redelivered")
			}
		})
	}
}
