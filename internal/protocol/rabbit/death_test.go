package rabbit_test

import (
	"runtime"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

func TestDeadLetters(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("grave")})
	p.queue(1, wire.QueueDeclare{Queue: []byte("q"), Arguments: field.Table(nil).
		AppendString("x-dead-letter-exchange", "").AppendString("x-dead-letter-routing-key", "grave")})
	p.put("q", "x")
	p.consume(1, "grave", nil)
	p.get(1, "q", "x")
	p.send(1, &wire.BasicReject{DeliveryTag: 1})
	m := expect[wire.BasicDeliver](p, 1)
	props, body := p.content(1)
	if string(m.RoutingKey) != "grave" || string(m.Exchange) != "" || m.Redelivered || body != "x" {
		t.Errorf("%+v %q", m, body)
	}
	deaths := mustGet(t, props.Headers, "x-death")
	for e := range deaths.Elements() {
		reason, _ := mustGet(t, field.Table(e.Raw), "reason").Str()
		queue, _ := mustGet(t, field.Table(e.Raw), "queue").Str()
		if string(reason) != "rejected" || string(queue) != "q" {
			t.Errorf("died in %s, %s", queue, reason)
		}
	}
}

// The dead-letter exchange sees the headers, and a message without a new routing key keeps its
// CC and BCC keys.
func TestDeadLettersAreRoutedAsRabbitMQDoes(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	for _, q := range []string{"own", "cc", "bcc", "new", "red"} {
		p.queue(1, wire.QueueDeclare{Queue: []byte(q)})
		p.send(1, &wire.QueueBind{Queue: []byte(q), Exchange: []byte("amq.direct"), RoutingKey: []byte(q)})
		expect[wire.QueueBindOk](p, 1)
	}
	p.send(1, &wire.QueueBind{
		Queue:     []byte("red"),
		Exchange:  []byte("amq.headers"),
		Arguments: field.Table(nil).AppendString("colour", "red"),
	})
	expect[wire.QueueBindOk](p, 1)
	dlx := func(exchange string) field.Table {
		return field.Table(nil).AppendString("x-dead-letter-exchange", exchange)
	}
	p.queue(1, wire.QueueDeclare{Queue: []byte("keeps"), Arguments: dlx("amq.direct")})
	p.queue(1, wire.QueueDeclare{Queue: []byte("rekeys"), Arguments: dlx("amq.direct").AppendString("x-dead-letter-routing-key", "new")})
	p.queue(1, wire.QueueDeclare{Queue: []byte("looks"), Arguments: dlx("amq.headers")})
	p.send(1, &wire.ExchangeDeclare{Exchange: []byte("in"), Type: []byte("fanout")})
	expect[wire.ExchangeDeclareOk](p, 1)

	list := func(key string) field.Array {
		return field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: []byte(key)})
	}
	for _, c := range []struct {
		queue, colour string
		arrives       []string
	}{
		{"keeps", "", []string{"own", "cc", "bcc"}},
		{"rekeys", "", []string{"new"}},
		{"looks", "red", []string{"red"}},
		{"looks", "blue", nil},
	} {
		p.send(1, &wire.QueueBind{Queue: []byte(c.queue), Exchange: []byte("in")})
		expect[wire.QueueBindOk](p, 1)
		h := field.Table(nil).AppendArray("CC", list("cc")).AppendArray("BCC", list("bcc")).AppendString("colour", c.colour)
		p.publish(1, &wire.BasicPublish{Exchange: []byte("in"), RoutingKey: []byte("own")},
			field.Properties{Flags: field.HasHeaders, Headers: h}, c.queue)
		p.send(1, &wire.BasicGet{Queue: []byte(c.queue)})
		tag := expect[wire.BasicGetOk](p, 1).DeliveryTag
		p.content(1)
		p.send(1, &wire.BasicReject{DeliveryTag: tag})
		p.send(1, &wire.QueueUnbind{Queue: []byte(c.queue), Exchange: []byte("in")})
		expect[wire.QueueUnbindOk](p, 1)
		if q := p.server.Options().Broker.Queue("/", c.queue); q != nil { // wait for dead-lettering to finish
			for q.Stats().DeadLettering+q.Stats().Unacked > 0 {
				runtime.Gosched()
			}
		}
		for _, q := range []string{"own", "cc", "bcc", "new", "red"} {
			if !slices.Contains(c.arrives, q) {
				p.send(1, &wire.BasicGet{Queue: []byte(q), NoAck: true})
				expect[wire.BasicGetEmpty](p, 1)
				continue
			}
			p.send(1, &wire.BasicGet{Queue: []byte(q), NoAck: true})
			expect[wire.BasicGetOk](p, 1)
			props, _ := p.content(1)
			_, cc := props.Headers.Get("CC")
			if _, bcc := props.Headers.Get("BCC"); bcc || cc != (q != "new") {
				t.Errorf("%s: BCC %v, CC %v", q, bcc, cc)
			}
		}
	}
}

// TestDeadLettersAreThereAtOnce looks for each dead letter right after the client caused it, by
// a reject or by exceeding the max length.
func TestDeadLettersAreThereAtOnce(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("grave")})
	p.queue(1, wire.QueueDeclare{Queue: []byte("q"), Arguments: field.Table(nil).AppendInt("x-max-length", 1).
		AppendString("x-dead-letter-exchange", "").AppendString("x-dead-letter-routing-key", "grave")})
	for range 50 {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "old")
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, "new")
		p.get(1, "grave", "old")
		p.send(1, &wire.BasicGet{Queue: []byte("q")})
		m := expect[wire.BasicGetOk](p, 1)
		p.content(1)
		p.send(1, &wire.BasicReject{DeliveryTag: m.DeliveryTag})
		p.get(1, "grave", "new")
	}
}
