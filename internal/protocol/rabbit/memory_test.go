package rabbit_test

import (
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Publishes release their memory, whatever their outcome.
func TestPublishesReleaseTheirMemory(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.Options().Budget.SetLimit(1 << 20)
	p, large := open(t, s), strings.Repeat("x", 600_000)
	to := func(queue string) *wire.BasicPublish { return &wire.BasicPublish{RoutingKey: []byte(queue)} }
	check := func(when string, held bool) {
		t.Helper()
		p.s.AwaitPending()
		if requests, _ := s.Options().Budget.Usage(); (requests.Reserved > 0) != held {
			t.Fatalf("%s: %d bytes are reserved", when, requests.Reserved)
		}
	}
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.publish(1, to("q"), field.Properties{}, large)
	p.publish(1, to("nowhere"), field.Properties{}, large)
	check("stored and unroutable", false)

	p.send(1, &wire.TxSelect{})
	expect[wire.TxSelectOk](p, 1)
	p.publish(1, to("q"), field.Properties{}, large)
	check("in a transaction", true)
	p.send(1, &wire.TxCommit{})
	expect[wire.TxCommitOk](p, 1)
	check("committed", false)

	for range 5 { // more than the budget
		p.publish(1, to("q"), field.Properties{}, large)
	}
	p.send(1, &wire.TxRollback{})
	expect[wire.TxRollbackOk](p, 1)
	check("rolled back", false)
}

// TestCreditFollowsTheBudget: a consumer of large messages gets them one by one, and none while
// the budget is used up.
func TestCreditFollowsTheBudget(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p, large := open(t, s), strings.Repeat("x", 600_000)
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	for range 3 {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, large)
	}
	p.s.AwaitPending()
	for rabbit.MessageSize(s.Options().Broker.Queue("/", "q")) == 0 { // the counts are published after the confirms
		runtime.Gosched()
	}
	s.Options().Budget.SetLimit(1 << 20) // a larger budget would admit a message of this size even when full
	others := s.Options().Budget.Open("others", nil, nil)
	taken := others.Answers.NewReservation()
	taken.Resize(int(s.Options().Budget.Limit()))
	p.send(1, &wire.BasicConsume{Queue: []byte("q"), NoAck: true})
	expect[wire.BasicConsumeOk](p, 1)
	p.send(1, &wire.QueueDeclare{Queue: []byte("q"), Passive: true})
	if q := expect[wire.QueueDeclareOk](p, 1); q.MessageCount != 3 {
		t.Fatalf("%d messages are left although there is no memory to deliver any", q.MessageCount)
	}
	others.Close()
	for range 3 {
		expect[wire.BasicDeliver](p, 1)
		p.content(1)
	}
}

// A message larger than the memory budget is accepted, and arrives intact and in order.
func TestAMessageLargerThanTheBudgetPasses(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.Options().Budget.SetLimit(32 << 20)
	p := open(t, s)
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	bodies := []string{"before", strings.Repeat("0123456789a", 3<<20), "after"}
	for _, body := range bodies {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, body)
	}
	p.s.AwaitPending()
	s.Options().Budget.SetLimit(budget.DefaultLimit) // this peer has no writer that would release its outbox
	for i, want := range bodies {
		p.send(1, &wire.BasicGet{Queue: []byte("q"), NoAck: true})
		expect[wire.BasicGetOk](p, 1)
		if _, got := p.content(1); got != want {
			t.Errorf("message %d has changed: %d bytes, want %d", i, len(got), len(want))
		}
	}
}

// TestWaitingReceiversFollowTheBudget: a consumer and a long poll that wait at an empty queue get
// no large message while the budget is used up, and a basic.get does not wait behind them.
func TestWaitingReceiversFollowTheBudget(t *testing.T) {
	memory := budget.New(8<<20, slog.New(slog.DiscardHandler))
	b := openBrokerWith(t, func(o *broker.Options) { o.Budget = memory })
	p, large := open(t, server(t, b, nil)), strings.Repeat("x", 600_000)
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.send(1, &wire.BasicConsume{Queue: []byte("q"), NoAck: true})
	expect[wire.BasicConsumeOk](p, 1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("polled")})
	polled := make(chan int, 1)
	b.Queue("/", "polled").Receive(&queues.ReceiveSpec{
		Max: 10, For: 60_000, Wait: time.Hour, Done: func(got []queues.Delivery, _ error) { polled <- len(got) },
	})
	others := memory.Open("others", nil, nil)
	taken := others.Answers.NewReservation()
	taken.Resize(8 << 20)
	for _, name := range []string{"q", "polled"} {
		for range 2 {
			p.publish(1, &wire.BasicPublish{RoutingKey: []byte(name)}, field.Properties{}, large)
		}
		p.send(1, &wire.BasicGet{Queue: []byte(name), NoAck: true})
		if m := expect[wire.BasicGetOk](p, 1); m.MessageCount != 1 {
			t.Fatalf("%s: %d messages are left although there is no memory to deliver any", name, m.MessageCount)
		}
		p.content(1)
	}
	others.Close()
	expect[wire.BasicDeliver](p, 1)
	p.content(1)
	if n := <-polled; n != 1 {
		t.Errorf("the long poll got %d messages", n)
	}
}
