package rabbit_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// topic makes a topic bound to amq.fanout, through which the routing key chooses
// the partition.
func (p *peer) topic(name string, partitions int32) {
	p.tb.Helper()
	done := make(chan error, 1)
	p.server.Options().Broker.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: name, Partitions: partitions, Replication: -1}}, false,
		func(r []metadata.TopicResult) { done <- r[0].Err })
	if err := <-done; err != nil {
		p.tb.Fatal(err)
	}
	p.send(1, &wire.QueueBind{Queue: []byte(name), Exchange: []byte("amq.fanout")})
	expect[wire.QueueBindOk](p, 1)
}

// spread publishes one message for each number in the given half-open range, with that number
// as routing key and body. It uses a separate connection.
func (p *peer) spread(from, to int) {
	p.tb.Helper()
	p = open(p.tb, p.server)
	p.channel(998)
	p.send(998, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 998)
	for i := from; i < to; i++ {
		p.publish(998, &wire.BasicPublish{Exchange: []byte("amq.fanout"), RoutingKey: fmt.Append(nil, "key ", i)},
			field.Properties{}, fmt.Sprint(i))
		expect[wire.BasicAck](p, 998)
	}
	p.send(0, &wire.ConnectionClose{})
}

// take reads a delivery, and returns its tag and body.
func (p *peer) take(channel uint16) (uint64, string) {
	p.tb.Helper()
	m := expect[wire.BasicDeliver](p, channel)
	_, body := p.content(channel)
	return m.DeliveryTag, body
}

// With any prefetch count, a topic behaves as a queue: each message is delivered once, and the
// count is never exceeded.
func TestTopicOfSeveralPartitions(t *testing.T) {
	for _, prefetch := range []uint16{1, 2, 3, 7, 100, 0} {
		t.Run(fmt.Sprint("prefetch ", prefetch), func(t *testing.T) {
			p := open(t, server(t, openBroker(t), nil))
			p.channel(1)
			p.topic("events", 5)
			p.queue(1, wire.QueueDeclare{Queue: []byte("events"), Durable: true}) // frameworks declare every queue that they consume
			const n = 200
			p.spread(0, n/2)
			p.send(1, &wire.BasicQos{PrefetchCount: prefetch})
			expect[wire.BasicQosOk](p, 1)
			p.consume(1, "events", nil)
			p.spread(n/2, n)
			seen := map[string]bool{}
			for len(seen) < n {
				most := max(int(prefetch), 1)
				if prefetch == 0 {
					most = n
				}
				var last uint64
				for range min(most, n-len(seen)) {
					tag, body := p.take(1)
					last = tag
					if seen[body] {
						t.Fatalf("%s comes again", body)
					}
					seen[body] = true
				}
				p.sync(1)
				if len(seen) < n {
					p.quiet() // the prefetch count is used up
				}
				p.send(1, &wire.BasicAck{DeliveryTag: last, Multiple: true})
			}
			p.send(1, &wire.BasicCancel{ConsumerTag: []byte("events")})
			expect[wire.BasicCancelOk](p, 1)
			p.spread(n, n+1)
			p.quiet()
			p.get(1, "events", fmt.Sprint(n))
			p.get(1, "events", "")
		})
	}
}

// The connection's writer grants credit at any time, also while the reader attaches to the partitions.
func TestNoDeliveryOfATopicPrecedesConsumeOk(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.topic("events", 64)
	p.spread(0, 100)
	var writer sync.WaitGroup
	var stop atomic.Bool
	writer.Go(func() {
		for !stop.Load() {
			p.s.GrantCredit()
			runtime.Gosched()
		}
	})
	defer writer.Wait()
	defer stop.Store(true)
	p.consume(1, "events", nil)
	p.take(1)
}

// Two consumers with little credit both get messages, and one receives the messages that the
// other requeues.
func TestTopicIsShared(t *testing.T) {
	srv := server(t, openBroker(t), nil)
	p := open(t, srv)
	p.channel(1)
	p.topic("events", 4)
	for _, channel := range []uint16{2, 3} {
		p.channel(channel)
		p.send(channel, &wire.BasicQos{PrefetchCount: 5})
		expect[wire.BasicQosOk](p, channel)
		p.consume(channel, "events", nil)
	}
	p.spread(0, 10)
	seen := map[string]int{}
	got := map[uint16]int{}
	for range 10 {
		f, _ := p.next(true)
		if f.Type != wire.FrameMethod {
			t.Fatal(describe(f))
		}
		_, body := p.content(f.Channel)
		seen[body]++
		got[f.Channel]++
	}
	if len(seen) != 10 || got[2] != 5 || got[3] != 5 {
		t.Fatalf("%v by channel, %v", got, seen)
	}
	p.send(2, &wire.ChannelClose{})
	expect[wire.ChannelCloseOk](p, 2)
	p.send(3, &wire.BasicAck{Multiple: true})
	for range 5 {
		m := expect[wire.BasicDeliver](p, 3)
		if _, body := p.content(3); !m.Redelivered {
			t.Errorf("%s is not marked as redelivered", body)
		}
	}
}

// The other queue methods also work on a topic.
func TestTopicMethods(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.topic("events", 3)
	p.spread(0, 30)
	passive := func(messages, consumers uint32) {
		t.Helper()
		p.send(1, &wire.QueueDeclare{Queue: []byte("events"), Passive: true})
		if m := expect[wire.QueueDeclareOk](p, 1); m.MessageCount != messages || m.ConsumerCount != consumers {
			t.Errorf("%d messages, %d consumers; want %d, %d", m.MessageCount, m.ConsumerCount, messages, consumers)
		}
	}
	passive(30, 0)
	p.send(1, &wire.BasicGet{Queue: []byte("events"), NoAck: true})
	if m := expect[wire.BasicGetOk](p, 1); m.MessageCount != 29 {
		t.Errorf("%d are left", m.MessageCount)
	}
	p.content(1)
	p.send(1, &wire.QueuePurge{Queue: []byte("events")})
	if m := expect[wire.QueuePurgeOk](p, 1); m.MessageCount != 29 {
		t.Errorf("%d were purged", m.MessageCount)
	}
	p.consume(1, "events", func(m *wire.BasicConsume) { m.Exclusive = true })
	passive(0, 1)
	p.channel(2)
	p.send(2, &wire.BasicConsume{Queue: []byte("events")})
	p.refused(2, refusal.AccessRefused, "ACCESS_REFUSED - queue 'events' in vhost '/' in exclusive use")
	p.channel(2)
	p.send(2, &wire.QueueDelete{Queue: []byte("events")})
	p.refused(2, refusal.PreconditionFailed, "PRECONDITION_FAILED - a topic, not a queue")
	p.channel(2)
	p.send(2, &wire.QueueDeclare{Queue: []byte("events"), Durable: true, Arguments: field.Table(nil).AppendInt("x-max-length", 5)})
	expect[wire.ChannelClose](p, 2)
}

// Partitions added later are consumed too, and deleting the topic cancels the consumer once.
func TestTopicGrows(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.topic("events", 1)
	p.consume(1, "events", nil)
	b := p.server.Options().Broker
	done := make(chan error, 1)
	b.Metadata.CreatePartitions(nil, []metadata.GrowTopic{{Name: "events", Partitions: 8}}, false, func(r []metadata.TopicResult) {
		done <- r[0].Err
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	p.s.ExpirePartitionCheck()
	p.sync(1)
	p.spread(0, 40)
	seen := map[string]bool{}
	for range 40 {
		_, body := p.take(1)
		seen[body] = true
	}
	if len(seen) != 40 {
		t.Errorf("%d of 40 came", len(seen))
	}
	b.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "events"}}, func(r []metadata.TopicResult) { done <- r[0].Err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	expect[wire.BasicCancel](p, 1)
	p.quiet()
}
