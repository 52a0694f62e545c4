package rabbit_test

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// Queues declared without a type get the vhost's default type, unless they can only be classic.
func TestDefaultQueueType(t *testing.T) {
	b := openBroker(t)
	put := func(kind string) error {
		answer := make(chan error, 1)
		b.Metadata.CreateTenant(nil, "/", metadata.TenantInfo{QueueType: kind}, func(_ bool, err error) { answer <- err })
		return <-answer
	}
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("before"), Durable: true})
	if err := put("heap"); err == nil {
		t.Error("a type that does not exist is taken")
	}
	if err := put("quorum"); err != nil {
		t.Fatal(err)
	}
	for _, m := range []wire.QueueDeclare{
		{Queue: []byte("durable"), Durable: true},
		{Queue: []byte("transient")},
		{Queue: []byte("exclusive"), Exclusive: true},
		{Queue: []byte("brief"), Durable: true, AutoDelete: true},
		{Queue: []byte("classic"), Durable: true, Arguments: field.Table(nil).AppendString("x-queue-type", "classic")},
		{Queue: []byte("before"), Durable: true},
	} {
		want := "classic"
		switch string(m.Queue) {
		case "durable":
			want = "quorum"
		case "before":
			want = "" // an existing queue keeps its type
		}
		p.queue(1, m)
		p.queue(1, m) // redeclare
		if got := b.Queue("/", string(m.Queue)).Definition().Arguments.Text("x-queue-type"); got != want {
			t.Errorf("%s is of type %q, want %q", m.Queue, got, want)
		}
	}
	p.send(1, &wire.QueueDeclare{Queue: []byte("p"), Durable: true, Arguments: field.Table(nil).AppendInt("x-max-priority", 3)})
	p.refused(1, refusal.PreconditionFailed, "PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'p' in vhost '/' of queue type rabbit_quorum_queue")
}
