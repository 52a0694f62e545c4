package aws

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// client returns an SQS client whose endpoint is the server.
func client(s *harness.Server) *sqs.Client {
	return sqs.New(sqs.Options{
		BaseEndpoint: aws.String("http://" + s.Address("aws")), Region: "eu-west-1",
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	})
}

func create(t *testing.T, c *sqs.Client, name string, attributes map[string]string) string {
	t.Helper()
	out, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	if err != nil {
		t.Fatal(err)
	}
	return *out.QueueUrl
}

func send(t *testing.T, c *sqs.Client, queue, body string) {
	t.Helper()
	if _, err := c.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &queue, MessageBody: &body}); err != nil {
		t.Fatal(err)
	}
}

// receive receives up to 10 messages. visible is the visibility timeout in seconds, or 0 for
// the queue's default.
func receive(t *testing.T, c *sqs.Client, queue string, visible, wait int32) []types.Message {
	t.Helper()
	out, err := c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: &queue, MaxNumberOfMessages: 10, VisibilityTimeout: visible, WaitTimeSeconds: wait,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"}, MessageAttributeNames: []string{"All"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.Messages
}

// TestOverCrashes kills the server after messages were sent, received and deleted. Deletions,
// receipt handles and attributes must survive.
func TestOverCrashes(t *testing.T) {
	s := harness.Start(t)
	c := client(s)
	queue := create(t, c, "jobs", map[string]string{"VisibilityTimeout": "77"})
	left := map[string]bool{}
	for round := range 3 {
		for i := range 20 {
			body := fmt.Sprint(round, "-", i)
			send(t, c, queue, body)
			left[body] = true
		}
		got := receive(t, c, queue, 600, 5)
		if len(got) != 10 {
			t.Fatalf("round %d: received %d of 20", round, len(got))
		}
		for i, m := range got {
			if i == 5 {
				s.Kill()
				s.Restart()
			}
			if _, err := c.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle}); err != nil {
				t.Fatal(err)
			}
			delete(left, *m.Body)
		}
	}
	for len(left) > 0 {
		got := receive(t, c, queue, 600, 5)
		if len(got) == 0 {
			t.Fatalf("%d messages are lost", len(left))
		}
		for _, m := range got {
			if !left[*m.Body] {
				t.Errorf("%s comes back, or twice", *m.Body)
			}
			delete(left, *m.Body)
		}
	}
	a, err := c.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{
		QueueUrl:       &queue,
		AttributeNames: []types.QueueAttributeName{"All"},
	})
	if err != nil || a.Attributes["VisibilityTimeout"] != "77" || a.Attributes["ApproximateNumberOfMessagesNotVisible"] != "30" {
		t.Errorf("%v, %v", a, err)
	}
}

// TestDeadLetters receives a message until it is dead-lettered, and redrives it.
func TestDeadLetters(t *testing.T) {
	c := client(harness.Start(t))
	dead := create(t, c, "dead", map[string]string{"VisibilityTimeout": "0"})
	const arn = "arn:aws:sqs:eu-west-1:000000000000:dead"
	queue := create(t, c, "jobs", map[string]string{
		"VisibilityTimeout": "0",
		"RedrivePolicy":     `{"deadLetterTargetArn":"` + arn + `","maxReceiveCount":2}`,
	})
	send(t, c, queue, "poison")
	for range 2 {
		if got := receive(t, c, queue, 0, 5); len(got) != 1 {
			t.Fatalf("received %d", len(got))
		}
	}
	if got := receive(t, c, queue, 0, 0); len(got) != 0 {
		t.Error("received once too often")
	}
	got := receive(t, c, dead, 0, 5)
	if len(got) != 1 || *got[0].Body != "poison" ||
		got[0].Attributes["DeadLetterQueueSourceArn"] != "arn:aws:sqs:eu-west-1:000000000000:jobs" {
		t.Fatalf("dead letters: %v", got)
	}
	id := *got[0].MessageId
	if _, err := c.StartMessageMoveTask(t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: aws.String(arn)}); err != nil {
		t.Fatal(err)
	}
	if got := receive(t, c, queue, 60, 10); len(got) != 1 || *got[0].Body != "poison" || *got[0].MessageId != id {
		t.Errorf("moved back: %v", got)
	}
	// A message arrives at its destination before it is removed from the source, and only that
	// removal completes the move task. So wait for the task.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	list := &sqs.ListMessageMoveTasksInput{SourceArn: aws.String(arn)}
	tasks, err := c.ListMessageMoveTasks(ctx, list)
	for err == nil && len(tasks.Results) == 1 && *tasks.Results[0].Status == "RUNNING" {
		tasks, err = c.ListMessageMoveTasks(ctx, list)
	}
	if err != nil || len(tasks.Results) != 1 || *tasks.Results[0].Status != "COMPLETED" ||
		tasks.Results[0].ApproximateNumberOfMessagesMoved != 1 {
		t.Errorf("%v, %v", tasks, err)
	}
}

// TestMoveOverCrash kills the server while dead letters are being redriven. Each message must
// arrive exactly once.
func TestMoveOverCrash(t *testing.T) {
	s := harness.Start(t)
	c := client(s)
	dead := create(t, c, "dead", nil)
	const arn = "arn:aws:sqs:eu-west-1:000000000000:dead"
	queue := create(t, c, "jobs", map[string]string{"RedrivePolicy": `{"deadLetterTargetArn":"` + arn + `","maxReceiveCount":2}`})
	const messages = 60
	for i := range messages {
		send(t, c, dead, fmt.Sprint(i))
	}
	task := &sqs.StartMessageMoveTaskInput{SourceArn: aws.String(arn), MaxNumberOfMessagesPerSecond: aws.Int32(60)}
	if _, err := c.StartMessageMoveTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	if _, err := c.StartMessageMoveTask(t.Context(), task); err == nil {
		t.Error("two tasks at a time")
	}
	var order []string
	for len(order) < messages {
		got := receive(t, c, queue, 600, 20)
		if len(got) == 0 {
			t.Fatalf("%d of %d have come", len(order), messages)
		}
		for _, m := range got {
			order = append(order, *m.Body)
		}
		if len(order) < messages/2 {
			s.Kill()
			s.Restart()
		}
	}
	for i, body := range order {
		if body != fmt.Sprint(i) {
			t.Fatalf("number %d is %s: %v", i, body, order)
		}
	}
}

// TestLongPoll: a waiting receive returns when a message arrives, and takes no message if its
// client has disconnected.
func TestLongPoll(t *testing.T) {
	c := client(harness.Start(t))
	queue := create(t, c, "jobs", nil)
	gone, hangUp := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := c.ReceiveMessage(gone, &sqs.ReceiveMessageInput{QueueUrl: &queue, WaitTimeSeconds: 20})
		ended <- err
	}()
	hangUp()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("a receive that was hung up: %v", err)
	}
	sent := make(chan error, 1)
	go func() {
		_, err := c.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &queue, MessageBody: aws.String("hello")})
		sent <- err
	}()
	began := time.Now()
	if got := receive(t, c, queue, 60, 20); len(got) != 1 || time.Since(began) > 15*time.Second {
		t.Errorf("received %d after %s", len(got), time.Since(began))
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
}

// TestWithAMQP uses one queue through both SQS and AMQP.
func TestWithAMQP(t *testing.T) {
	s := harness.Start(t)
	c := client(s)
	queue := create(t, c, "jobs", nil)
	conn, err := amqp.Dial(s.AMQP())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	err = ch.Publish("", "jobs", false, false, amqp.Publishing{Body: []byte("from AMQP"), Headers: amqp.Table{"n": int32(7)}})
	if err != nil {
		t.Fatal(err)
	}
	got := receive(t, c, queue, 60, 10)
	if len(got) != 1 || *got[0].Body != "from AMQP" || *got[0].MessageAttributes["n"].StringValue != "7" {
		t.Fatalf("SQS gets %v", got)
	}
	send(t, c, queue, "from SQS")
	d, ok, err := ch.Get("jobs", true)
	if err != nil || !ok || string(d.Body) != "from SQS" {
		t.Errorf("AMQP gets %q, %v, %v", d.Body, ok, err)
	}
}
