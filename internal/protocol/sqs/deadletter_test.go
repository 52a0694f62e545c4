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

// A client that looks into the dead-letter queue right after an empty receive finds the message there.
func TestEmptyReceiveWaitsForItsDeadLetter(t *testing.T) {
	b := brokertest.RunningCluster(t, nil).Gateway
	c := &client{t: t, handler: aws.New(aws.Options{Services: []aws.Service{New(Options{Engine: Over(b), Access: access.Policy{}})}})}
	c.create("dead")
	c.create("work", redrivePolicy, `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":1}`)
	for round := range 10 {
		c.must("SendMessage", `{"QueueUrl":"work","MessageBody":"x"}`)
		m := c.must("ReceiveMessage", `{"QueueUrl":"work","WaitTimeSeconds":20}`)["Messages"].([]any)[0].(map[string]any)
		c.must("ChangeMessageVisibility", `{"QueueUrl":"work","VisibilityTimeout":0,"ReceiptHandle":"`+m["ReceiptHandle"].(string)+`"}`)
		c.must("ReceiveMessage", `{"QueueUrl":"work"}`)
		if got, _ := c.must("ReceiveMessage", `{"QueueUrl":"dead"}`)["Messages"].([]any); len(got) != 1 {
			t.Fatalf("round %d: the dead-letter queue has %d messages", round, len(got))
		}
	}
}
