package rabbit_test

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// snsTopic opens channel 1 and declares the topic t, with the queue "large" for messages whose header
// n exceeds 9, the queue "wrapped" for all in their envelope, and the queue "plain".
func snsTopic(t *testing.T, b *broker.Broker) *peer {
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.send(1, &wire.ExchangeDeclare{Exchange: []byte("t"), Type: []byte("fanout"), Durable: true})
	expect[wire.ExchangeDeclareOk](p, 1)
	for name, arguments := range map[string]field.Table{
		"large":   field.Table(nil).AppendString("x-sns-FilterPolicy", `{"n":[{"numeric":[">",9]}]}`),
		"wrapped": field.Table(nil).AppendString("x-sns-RawMessageDelivery", "false"),
		"plain":   nil,
	} {
		p.queue(1, wire.QueueDeclare{Queue: []byte(name), Durable: true})
		p.send(1, &wire.QueueBind{Queue: []byte(name), Exchange: []byte("t"), Arguments: arguments})
		expect[wire.QueueBindOk](p, 1)
	}
	return p
}

func headerN(n int64) field.Properties {
	return field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendInt("n", n)}
}

// drains fails unless a queue has exactly one message for each part, in this order.
func (p *peer) drains(t *testing.T, queue string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		p.send(1, &wire.BasicGet{Queue: []byte(queue), NoAck: true})
		expect[wire.BasicGetOk](p, 1)
		if _, body := p.content(1); !strings.Contains(body, part) {
			t.Errorf("%s has %.400q, want %.100q", queue, body, part)
		}
	}
	p.send(1, &wire.BasicGet{Queue: []byte(queue)})
	expect[wire.BasicGetEmpty](p, 1)
}

func TestPublishToSNSTopic(t *testing.T) {
	p, to := snsTopic(t, openBroker(t)), &wire.BasicPublish{Exchange: []byte("t")}
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	long := strings.Repeat("x", 100_000)
	burst := append(message0(1, to, headerN(10), "ten"),
		message0(1, &wire.BasicPublish{RoutingKey: []byte("wrapped")}, field.Properties{}, "direct")...)
	p.raw(append(burst, message0(1, to, headerN(9), "\xff")...))
	p.publish(1, to, headerN(11), long)
	for tag := uint64(0); tag != 4; {
		tag = expect[wire.BasicAck](p, 1).DeliveryTag
	}
	p.drains(t, "plain", "ten", "\xff", long)
	p.drains(t, "large", "ten", long)
	p.drains(t, "wrapped", `"MessageAttributes":{"n":{"Type":"Number","Value":"10"}}`, "direct", `"Message":"/w=="`, `"Message":"`+long+`"`)
}

func TestSNSTopicInTransaction(t *testing.T) {
	p, to := snsTopic(t, openBroker(t)), &wire.BasicPublish{Exchange: []byte("t")}
	p.send(1, &wire.TxSelect{})
	expect[wire.TxSelectOk](p, 1)
	p.publish(1, to, headerN(10), "rolled back")
	p.send(1, &wire.TxRollback{})
	expect[wire.TxRollbackOk](p, 1)
	p.publish(1, to, headerN(1), "committed")
	p.send(1, &wire.TxCommit{})
	expect[wire.TxCommitOk](p, 1)
	p.drains(t, "plain", "committed")
	p.drains(t, "large")
	p.drains(t, "wrapped", `"Message":"committed"`)
}

func TestRejectedEnvelopeIsNacked(t *testing.T) {
	p := snsTopic(t, openBroker(t))
	p.queue(1, wire.QueueDeclare{
		Queue:     []byte("full"),
		Arguments: field.Table(nil).AppendInt("x-max-length", 0).AppendString("x-overflow", "reject-publish"),
	})
	p.send(1, &wire.QueueBind{
		Queue:     []byte("full"),
		Exchange:  []byte("t"),
		Arguments: field.Table(nil).AppendString("x-sns-RawMessageDelivery", "false"),
	})
	expect[wire.QueueBindOk](p, 1)
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	p.publish(1, &wire.BasicPublish{Exchange: []byte("t")}, headerN(1), "m")
	expect[wire.BasicNack](p, 1)
}

func TestFIFOTopicRefusesAMQP(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.ExchangeDeclare{
		Exchange:  []byte("t.fifo"),
		Type:      []byte("fanout"),
		Durable:   true,
		Arguments: field.Table(nil).AppendString("x-sns-FifoTopic", "true"),
	})
	expect[wire.ExchangeDeclareOk](p, 1)
	p.publish(1, &wire.BasicPublish{Exchange: []byte("t.fifo")}, field.Properties{}, "m")
	p.refused(1, refusal.PreconditionFailed, "PRECONDITION_FAILED - 't.fifo' is an SNS FIFO topic, whose messages need a group: publish through SNS")
}

// A dead letter passes filter policies. One that would have to be wrapped stays in its queue.
func TestDeadLetterToSNSTopic(t *testing.T) {
	b := openBroker(t)
	p := snsTopic(t, b)
	p.queue(1, wire.QueueDeclare{Queue: []byte("source"), Arguments: field.Table(nil).AppendString("x-dead-letter-exchange", "t")})
	for n, body := range []string{"small", "large"} {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("source")}, headerN(int64(9+n)), body)
		p.send(1, &wire.BasicGet{Queue: []byte("source")})
		tag := expect[wire.BasicGetOk](p, 1).DeliveryTag
		p.content(1)
		p.send(1, &wire.BasicReject{DeliveryTag: tag})
	}
	for t.Context().Err() == nil {
		last, err := broker.AwaitValue(func(done func(queues.Refusal, error)) { b.Queue("", "source").DeadLetterRefusal(done) })
		if err != nil {
			t.Fatal(err)
		}
		if last.Reason != nil {
			break
		}
	}
	p.send(1, &wire.QueueDelete{Queue: []byte("wrapped")})
	expect[wire.QueueDeleteOk](p, 1)
	p.send(1, &wire.BasicConsume{Queue: []byte("large"), NoAck: true})
	expect[wire.BasicConsumeOk](p, 1)
	expect[wire.BasicDeliver](p, 1)
	if _, body := p.content(1); body != "large" {
		t.Errorf("the filter let %q through", body)
	}
}
