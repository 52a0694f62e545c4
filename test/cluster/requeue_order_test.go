package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/test/harness"
)

// TestRequeueOrder runs on one node. TestAnyNode runs requeueOrder at a follower.
func TestRequeueOrder(t *testing.T) { //nolint:tparallel // TestAnyNode runs the same cases in order
	t.Parallel()
	s := harness.Start(t, harness.WithSTOMP)
	requeueOrder(t, s, s)
	t.Run("STOMP", func(t *testing.T) {
		queue := fiveMessages(t, s, amqp.Table{"x-single-active-consumer": true})
		c := stompclient.Connect(t, s.Address("stomp"))
		m := c.Ask("SUBSCRIBE|destination:/amq/queue/"+queue+"|id:1|ack:client|prefetch-count:1", "MESSAGE||1")
		c.Ask("NACK|id:"+m.Header("ack"), "MESSAGE||1")
		standby := workOn(t, s, queue, 1)
		c.Send("UNSUBSCRIBE|id:1")
		standby.finish("1++ 2 3 4 5")
	})
}

// requeueOrder returns messages in each way, and expects them before the later ones. A delivery is written
// as its body, with a + for each return that it shows.
func requeueOrder(t *testing.T, first, second *harness.Server) {
	t.Run("nack and reject", func(t *testing.T) {
		w := workOn(t, first, fiveMessages(t, first, amqp.Table{"x-single-active-consumer": true}), 1)
		check(t, w.expect("1").Nack(false, true))
		check(t, w.expect("1+").Reject(true))
		w.finish("1++ 2 3 4 5")
	})
	t.Run("several at once", func(t *testing.T) {
		w := workOn(t, first, fiveMessages(t, first, amqp.Table{}), 3)
		check(t, w.expect("1 2 3").Nack(true, true))
		w.expect("1+ 2+ 3+")
		check(t, w.ch.Recover(true)) //nolint:staticcheck // clients still send it
		w.finish("1+ 2+ 3+ 4 5")
	})
	for name, end := range map[string]func(*orderWorker) error{
		"closed channel":    func(w *orderWorker) error { return w.ch.Close() },
		"closed connection": func(w *orderWorker) error { return w.conn.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			queue := fiveMessages(t, first, amqp.Table{"x-single-active-consumer": true})
			active := workOn(t, first, queue, 2)
			active.expect("1 2")
			standby := workOn(t, second, queue, 2)
			check(t, end(active))
			standby.finish("1+ 2+ 3 4 5")
		})
	}
	t.Run("priorities", func(t *testing.T) {
		w := workOn(t, first, fiveMessages(t, first, amqp.Table{"x-queue-type": "classic", "x-max-priority": 1, "x-delivery-limit": 9}), 1)
		check(t, w.expect("1").Nack(false, true))
		w.finish("1+ 3 5 2 4")
	})
	t.Run("delivery limit", func(t *testing.T) {
		letters := consume(t, channelAt(t, second), "over-the-limit")
		w := workOn(t, first, fiveMessages(t, first, amqp.Table{
			"x-delivery-limit": 2, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "over-the-limit",
		}), 1)
		for _, want := range []string{"1", "1+", "1++"} {
			check(t, w.expect(want).Nack(false, true))
		}
		w.finish("2 3 4 5")
		if d := next(t, letters); string(d.Body) != "1" {
			t.Errorf("the dead letter is %q", d.Body)
		}
	})
	t.Run("modified in AMQP 1.0", func(t *testing.T) { modifiedOrder(t, first) })
}

func modifiedOrder(t *testing.T, s *harness.Server) {
	ctx, queue := t.Context(), fiveMessages(t, s, amqp.Table{})
	conn, err := amqp10.Dial(ctx, s.AMQP(), nil)
	check(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(t, err)
	receiver, err := session.NewReceiver(ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: -1})
	check(t, err)
	for count := range uint32(20) {
		check(t, receiver.IssueCredit(1))
		m, err := receiver.Receive(ctx, nil)
		check(t, err)
		if string(m.GetData()) != "1" || m.Header.DeliveryCount != count {
			t.Fatalf("after %d failures: message %s with the count %d", count, m.GetData(), m.Header.DeliveryCount)
		}
		check(t, receiver.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true}))
	}
}

// fiveMessages declares a queue, by default a quorum queue, with the messages 1 to 5. Odd ones have priority 1.
func fiveMessages(t *testing.T, s *harness.Server, args amqp.Table) (queue string) {
	t.Helper()
	queue, ch := strings.ReplaceAll(t.Name(), "/", "."), channelAt(t, s)
	if args["x-queue-type"] == nil {
		args["x-queue-type"] = "quorum"
	}
	_, err := ch.QueueDeclare(queue, true, false, false, false, args)
	check(t, err)
	check(t, ch.Tx())
	for n := 1; n <= 5; n++ {
		check(t, ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(n)), Priority: uint8(n % 2)}))
	}
	check(t, ch.TxCommit())
	return queue
}

// orderWorker is a consumer with a connection of its own.
type orderWorker struct {
	t          *testing.T
	conn       *amqp.Connection
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery
}

func workOn(t *testing.T, s *harness.Server, queue string, prefetch int) *orderWorker {
	t.Helper()
	conn, err := amqp.Dial(urlOf(s))
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	check(t, err)
	return &orderWorker{t, conn, ch, deliveries}
}

// expect reads the given deliveries, and returns the last.
func (w *orderWorker) expect(deliveries string) (d amqp.Delivery) {
	w.t.Helper()
	for want := range strings.FieldsSeq(deliveries) {
		d = next(w.t, w.deliveries)
		returns, _ := d.Headers["x-delivery-count"].(int64)
		if got := fmt.Sprintf("%s%s", d.Body, strings.Repeat("+", int(returns))); got != want {
			w.t.Fatalf("got %s, want %s", got, want)
		}
	}
	return d
}

// finish reads and acknowledges the given deliveries.
func (w *orderWorker) finish(deliveries string) {
	w.t.Helper()
	for want := range strings.FieldsSeq(deliveries) {
		check(w.t, w.expect(want).Ack(false))
	}
}
