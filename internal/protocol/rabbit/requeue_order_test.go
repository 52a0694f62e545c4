package rabbit_test

import (
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// deliveredBody reads a delivery on channel 1, and checks its body.
func deliveredBody(p *peer, want string) {
	p.tb.Helper()
	expect[wire.BasicDeliver](p, 1)
	if _, body := p.content(1); body != want {
		p.tb.Fatalf("message %s is delivered, want %s", body, want)
	}
}

// twoMessages returns a consumer of a queue with the messages 1 and 2.
func twoMessages(t *testing.T, prefetch uint16) *peer {
	publisher, consumer := pair(t, prefetch, &wire.BasicConsume{Queue: []byte("q"), ConsumerTag: []byte("c")})
	for _, body := range []string{"1", "2"} {
		publisher.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, body)
	}
	publisher.s.AwaitPending()
	return consumer
}

// The writer grants credit at any time, also between a nack and the end of its burst.
func TestCreditDoesNotOvertakeARequeue(t *testing.T) {
	p := twoMessages(t, 1)
	deliveredBody(p, "1")
	if _, _, err := p.s.Feed(wire.AppendMethod(nil, 1, &wire.BasicNack{DeliveryTag: 1, Requeue: true})); err != nil {
		t.Fatal(err)
	}
	p.s.GrantCredit()
	p.s.EndBurst()
	deliveredBody(p, "1")
}

// A consumer with spare credit gets each requeued message at once, so a burst must keep the order of its requeues.
func TestRecoverDoesNotOvertakeANack(t *testing.T) {
	p := twoMessages(t, 0)
	deliveredBody(p, "1")
	deliveredBody(p, "2")
	burst := wire.AppendMethod(nil, 1, &wire.BasicNack{DeliveryTag: 1, Requeue: true})
	if _, _, err := p.s.Feed(wire.AppendMethod(burst, 1, &wire.BasicRecoverAsync{Requeue: true})); err != nil {
		t.Fatal(err)
	}
	deliveredBody(p, "1")
	// If that redelivery has preceded the recover, the recover has requeued the message once more.
	expect[wire.BasicDeliver](p, 1)
	switch _, body := p.content(1); body {
	case "1":
		deliveredBody(p, "2")
	case "2":
	default:
		t.Errorf("message %s is delivered", body)
	}
}

// A publish that waits for a resource alarm holds up the end of its burst, but not the channel's consumers.
func TestRequeueBeforeABlockedPublish(t *testing.T) {
	var low atomic.Bool
	p := open(t, server(t, openBrokerWith(t, func(o *broker.Options) {
		o.Memory = func() shard.Memory { return shard.Memory{Low: low.Load()} }
	}), nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.send(1, &wire.BasicQos{PrefetchCount: 1})
	expect[wire.BasicQosOk](p, 1)
	p.send(1, &wire.BasicConsume{Queue: []byte("q"), ConsumerTag: []byte("c")})
	expect[wire.BasicConsumeOk](p, 1)
	publish := message0(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "1")
	p.raw(publish)
	deliveredBody(p, "1")

	low.Store(true)
	p.s.OnAlarm(func() bool {
		low.Store(false)
		for range 2 { // connection.blocked and the delivery, in either order
			if f, _ := p.next(true); f.Channel == 1 {
				p.content(1)
			}
		}
		return true
	})
	p.raw(append(wire.AppendMethod(nil, 1, &wire.BasicNack{DeliveryTag: 1, Requeue: true}), publish...))
	if low.Load() {
		t.Error("the publish did not wait")
	}
}
