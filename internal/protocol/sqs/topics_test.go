package sqs

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestTopicWithSeveralPartitionsIsRefusedWithTheReason(t *testing.T) {
	b := brokertest.Running(t)
	err := broker.Await(func(done func(error)) {
		wanted := []metadata.NewTopic{{Name: "wide", Partitions: 2, Replication: -1}}
		b.Metadata.CreateTopics(shard.NoClient, wanted, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &client{t: t, handler: aws.New(aws.Options{Services: []aws.Service{New(Options{Engine: Over(b), Access: access.Policy{}})}})}
	const want = "The specified queue does not exist. The topic of this name has several partitions"
	c.refused("GetQueueUrl", `{"QueueName":"wide"}`, "AWS.SimpleQueueService.NonExistentQueue", want)
	c.refused("ReceiveMessage", `{"QueueUrl":"wide"}`, "AWS.SimpleQueueService.NonExistentQueue", want)
}
