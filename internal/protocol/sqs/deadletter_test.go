package sqs

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestDeadLetterKeepsItsFirstReceive(t *testing.T) {
	handler := aws.New(aws.Options{Services: []aws.Service{New(Options{Engine: Over(brokertest.Running(t)), Access: access.Policy{}})}})
	c := &client{t: t, handler: handler}
	redriveTo := func(queue string) string {
		return `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:` + queue + `.fifo","maxReceiveCount":1}`
	}
	c.create("last.fifo", fifoQueue, "true")
	c.create("dead.fifo", fifoQueue, "true", redrivePolicy, redriveTo("last"))
	c.create("jobs.fifo", fifoQueue, "true", redrivePolicy, redriveTo("dead"))
	c.must("SendMessage", `{"QueueUrl":"`+fifo+`","MessageBody":"x","MessageGroupId":"g","MessageDeduplicationId":"1"}`)
	var first any
	for _, queue := range []string{"jobs", "dead", "last"} {
		url := `{"QueueUrl":"` + queue + `.fifo"`
		m := c.must("ReceiveMessage", url+`,"WaitTimeSeconds":20,"AttributeNames":["All"]}`)["Messages"].([]any)[0].(map[string]any)
		got := m["Attributes"].(map[string]any)["ApproximateFirstReceiveTimestamp"]
		if first == nil {
			first = got
		}
		if got != first {
			t.Errorf("first received at %v, and according to %s at %v", first, queue, got)
		}
		c.must("ChangeMessageVisibility", url+`,"VisibilityTimeout":0,"ReceiptHandle":"`+m["ReceiptHandle"].(string)+`"}`)
		c.must("ReceiveMessage", url+"}") // dead-letters the message
	}
}
