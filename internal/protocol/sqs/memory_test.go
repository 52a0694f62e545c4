package sqs

import (
	"log/slog"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// TestReceiveFollowsTheBudget: with little memory a receive gets fewer large messages.
func TestReceiveFollowsTheBudget(t *testing.T) {
	e, log := newMemoryEngine(), slog.New(slog.DiscardHandler)
	e.messageSize = maxMessage
	b := budget.New(1<<20, log)
	c := &client{t, aws.New(aws.Options{Services: []aws.Service{New(Options{Engine: e, Access: access.Policy{}})}, Budget: b, Logger: log}), e}
	c.must("CreateQueue", `{"QueueName":"jobs"}`)
	for range 4 {
		c.must("SendMessage", `{"QueueUrl":"`+standard+`","MessageBody":"x"}`)
	}
	for _, want := range []int{1, 3} {
		got, _ := c.must("ReceiveMessage", `{"QueueUrl":"`+standard+`","MaxNumberOfMessages":10}`)["Messages"].([]any)
		if len(got) != want {
			t.Errorf("with a budget of %d MiB: %d messages, want %d", b.Limit()>>20, len(got), want)
		}
		b.SetLimit(budget.DefaultLimit)
	}
}
