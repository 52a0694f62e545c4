package rabbit_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// deleteIfEmpty deletes a queue as another connection would.
func deleteIfEmpty(t *testing.T, b *broker.Broker, q *queues.Queue) {
	t.Helper()
	if _, err := broker.AwaitValue(func(done func(int64, error)) { b.DeleteQueue(nil, q, false, true, done) }); err != nil {
		t.Fatal(err)
	}
}

// A transaction routes its messages before its commit. If their queue has gone by then, the mandatory ones come back.
func TestMessagesForADeletedQueueAreReturned(t *testing.T) {
	b := openBroker(t)
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.send(1, &wire.TxSelect{})
	expect[wire.TxSelectOk](p, 1)
	sent := field.Properties{Flags: field.HasMessageID, MessageID: []byte("id")}
	for _, body := range []string{"a", "b", "optional", "c"} {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q"), Mandatory: body != "optional"}, sent, body)
	}
	deleteIfEmpty(t, b, b.Queue("", "q"))
	p.send(1, &wire.TxCommit{})
	for _, want := range []string{"a", "b", "c"} {
		key := string(expect[wire.BasicReturn](p, 1).RoutingKey)
		if props, body := p.content(1); key != "q" || body != want || string(props.MessageID) != "id" {
			t.Fatalf("%q came back with key %q and id %q, want %q", body, key, props.MessageID, want)
		}
	}
	expect[wire.TxCommitOk](p, 1)
}

// The ack of a returned message directly follows it, also if the queue's shard has found it unroutable.
func TestLateReturnsAreConfirmed(t *testing.T) {
	b := openBroker(t)
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("gone")})
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "first")
	expect[wire.BasicAck](p, 1)
	gone := b.Queue("", "gone")
	deleteIfEmpty(t, b, gone)

	for _, body := range []string{"a", "b"} { // as if they had been routed before the deletion
		p.s.Channel(1).EnqueueMandatory(gone, []byte(body))
	}
	p.s.AwaitPending()
	for i, want := range []string{"a", "b"} {
		expect[wire.BasicReturn](p, 1)
		_, body := p.content(1)
		if ack := expect[wire.BasicAck](p, 1); body != want || ack.DeliveryTag != uint64(i+2) || ack.Multiple {
			t.Fatalf("%q came back with %+v, want %q", body, ack, want)
		}
	}
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "last")
	if ack := expect[wire.BasicAck](p, 1); ack.DeliveryTag != 4 {
		t.Errorf("the next publish gets %+v", ack)
	}
}
