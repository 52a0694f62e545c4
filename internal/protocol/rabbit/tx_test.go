package rabbit_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// basic.recover immediately requeues the deliveries that the transaction has not acknowledged.
// The acknowledged ones wait for the rollback.
func TestRecoverInTransaction(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.channel(2)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	for _, body := range []string{"acknowledged", "not"} {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, body)
	}
	get := func(channel uint16, want string) {
		t.Helper()
		p.send(channel, &wire.BasicGet{Queue: []byte("q")})
		expect[wire.BasicGetOk](p, channel)
		if _, body := p.content(channel); body != want {
			t.Errorf("got %q, want %q", body, want)
		}
	}
	giveBack := func() {
		t.Helper()
		p.send(1, &wire.BasicRecover{Requeue: true})
		expect[wire.BasicRecoverOk](p, 1)
	}
	p.send(1, &wire.TxSelect{})
	expect[wire.TxSelectOk](p, 1)
	get(1, "acknowledged")
	get(1, "not")
	p.send(1, &wire.BasicAck{DeliveryTag: 1})
	giveBack()
	get(2, "not")
	p.send(1, &wire.TxRollback{})
	expect[wire.TxRollbackOk](p, 1)
	giveBack()
	get(2, "acknowledged")
}
