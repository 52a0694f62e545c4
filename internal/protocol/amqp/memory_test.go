package amqp

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// TestPublishesReleaseTheirMemory, however they end.
func TestPublishesReleaseTheirMemory(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.opts.Budget.SetLimit(1 << 20)
	p, large := open(t, s), strings.Repeat("x", 600_000)
	to := func(queue string) *wire.BasicPublish { return &wire.BasicPublish{RoutingKey: []byte(queue)} }
	check := func(when string, held bool) {
		t.Helper()
		p.s.awaitPending()
		if requests, _ := s.opts.Budget.Usage(); (requests.Reserved > 0) != held {
			t.Fatalf("%s: %d bytes are reserved", when, requests.Reserved)
		}
	}
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.publish(1, to("q"), wire.Properties{}, large)
	p.publish(1, to("nowhere"), wire.Properties{}, large)
	check("stored and unroutable", false)

	p.send(1, &wire.TxSelect{})
	expect[wire.TxSelectOk](p, 1)
	p.publish(1, to("q"), wire.Properties{}, large)
	check("in a transaction", true)
	p.send(1, &wire.TxCommit{})
	expect[wire.TxCommitOk](p, 1)
	check("committed", false)

	for range 5 {
		p.publish(1, to("q"), wire.Properties{}, large)
	}
	if m := expect[wire.ChannelClose](p, 1); !strings.Contains(string(m.ReplyText), "commit more often") {
		t.Errorf("a transaction beyond the budget: %s", m.ReplyText)
	}
	check("refused", false)
}

// TestCreditFollowsTheBudget: a consumer of large messages gets them one by one, and none while
// the budget is used up.
func TestCreditFollowsTheBudget(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p, large := open(t, s), strings.Repeat("x", 600_000)
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	for range 3 {
		p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, wire.Properties{}, large)
	}
	p.s.awaitPending()
	others := s.opts.Budget.Open("others", nil, nil)
	taken := others.Answers.NewReservation()
	taken.Resize(int(s.opts.Budget.Limit()))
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

func TestAMessageTooLargeForTheMemoryIsRefused(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.opts.Budget.SetLimit(32 << 20)
	p := open(t, s)
	p.channel(1)
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("q")}, wire.Properties{}, strings.Repeat("x", 32<<20+1))
	if m := expect[wire.ChannelClose](p, 1); !strings.Contains(string(m.ReplyText), "33554432 bytes that the server has memory for") {
		t.Errorf("the channel was closed with: %s", m.ReplyText)
	}
}
