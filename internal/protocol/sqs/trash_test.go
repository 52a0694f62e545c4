package sqs

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestDeletedQueueIsGone(t *testing.T) {
	c := &client{
		t:       t,
		handler: aws.New(aws.Options{Services: []aws.Service{New(Options{Engine: Over(brokertest.Running(t)), Access: access.Policy{}})}}),
	}
	c.create("gone")
	c.must("SendMessage", `{"QueueUrl":"gone","MessageBody":"x"}`)
	c.must("DeleteQueue", `{"QueueUrl":"gone"}`)
	c.refused("SendMessage", `{"QueueUrl":"gone","MessageBody":"x"}`, "AWS.SimpleQueueService.NonExistentQueue", "")
	c.create("gone")
	if got := c.must("ReceiveMessage", `{"QueueUrl":"gone"}`)["Messages"]; got != nil {
		t.Errorf("a new queue of the same name has %v", got)
	}
}

func TestDeletionsWithTheTrash(t *testing.T) { brokertest.WithTrash(t, TestDeletedQueueIsGone) }
