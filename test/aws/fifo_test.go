package aws

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// sendTo sends a message to a message group. The body identifies the message.
func sendTo(t *testing.T, c *sqs.Client, queue, group, body string) *sqs.SendMessageOutput {
	t.Helper()
	out, err := c.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: &queue, MessageBody: &body, MessageGroupId: &group})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// bodies returns the messages' bodies, in order.
func bodies(all []types.Message) string {
	var list []string
	for _, m := range all {
		list = append(list, *m.Body)
	}
	return strings.Join(list, " ")
}

func remove(t *testing.T, c *sqs.Client, queue string, all []types.Message) {
	t.Helper()
	for _, m := range all {
		if _, err := c.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFIFO: each message group is delivered in order, and different groups in parallel. Order,
// deduplication and receipt handles survive a crash.
func TestFIFO(t *testing.T) {
	s := harness.Start(t)
	c := client(s)
	queue := create(t, c, "jobs.fifo", map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"})
	first := sendTo(t, c, queue, "a", "a0")
	for _, body := range []string{"a1", "b0", "a2", "b1"} {
		sendTo(t, c, queue, body[:1], body)
	}
	s.Kill()
	s.Restart()
	again := sendTo(t, c, queue, "a", "a0")
	if *again.MessageId != *first.MessageId || *again.SequenceNumber != *first.SequenceNumber {
		t.Errorf("sent again: %s %s, first: %s %s", *again.MessageId, *again.SequenceNumber, *first.MessageId, *first.SequenceNumber)
	}
	one, err := c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: &queue, MaxNumberOfMessages: 2, VisibilityTimeout: 600, ReceiveRequestAttemptId: aws.String("attempt"),
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})
	if err != nil || bodies(one.Messages) != "a0 a1" || *one.Messages[0].MessageId != *first.MessageId {
		t.Fatalf("first received: %v, %v", one, err)
	}
	a := one.Messages[0].Attributes
	if a["MessageGroupId"] != "a" || a["SequenceNumber"] != *first.SequenceNumber || len(a["MessageDeduplicationId"]) != 64 {
		t.Errorf("attributes: %v", a)
	}
	b := receive(t, c, queue, 600, 0)
	if bodies(b) != "b0 b1" {
		t.Errorf("while a is blocked: %s", bodies(b))
	}
	s.Kill()
	s.Restart()
	same, err := c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: &queue, MaxNumberOfMessages: 2, VisibilityTimeout: 600, ReceiveRequestAttemptId: aws.String("attempt"),
	})
	if err != nil || bodies(same.Messages) != "a0 a1" || *same.Messages[1].ReceiptHandle != *one.Messages[1].ReceiptHandle {
		t.Errorf("the same attempt: %v, %v", same, err)
	}
	remove(t, c, queue, one.Messages)
	remove(t, c, queue, b)
	rest := receive(t, c, queue, 1, 5)
	if bodies(rest) != "a2" {
		t.Errorf("the rest: %s", bodies(rest))
	}
	if more := receive(t, c, queue, 600, 10); bodies(more) != "a2" { // its visibility timeout has expired
		t.Errorf("received again: %s", bodies(more))
	}
	_, err = c.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: rest[0].ReceiptHandle})
	if e := smithy.APIError(nil); !errors.As(err, &e) || !strings.Contains(e.ErrorMessage(), "expired") {
		t.Errorf("deleting by a receipt that is over: %v", err)
	}
}

// TestDeduplication sends duplicates within a group, within a queue, and after a purge.
func TestDeduplication(t *testing.T) {
	c := client(harness.Start(t))
	for scope, want := range map[string]string{"queue": "x y", "messageGroup": "x x y"} {
		queue := create(t, c, scope+".fifo", map[string]string{"FifoQueue": "true", "DeduplicationScope": scope})
		batch := func() *sqs.SendMessageBatchOutput {
			var entries []types.SendMessageBatchRequestEntry
			for i, m := range []struct{ group, id, body string }{{"a", "1", "x"}, {"a", "1", "z"}, {"b", "1", "x"}, {"b", "2", "y"}} {
				entries = append(entries, types.SendMessageBatchRequestEntry{
					Id: aws.String(fmt.Sprint(i)), MessageBody: &m.body, MessageGroupId: &m.group, MessageDeduplicationId: &m.id,
				})
			}
			out, err := c.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: &queue, Entries: entries})
			if err != nil || len(out.Successful) != 4 {
				t.Fatalf("%v, %v", out, err)
			}
			return out
		}
		if out := batch(); *out.Successful[0].MessageId != *out.Successful[1].MessageId {
			t.Errorf("%s: the repeat has another id", scope)
		}
		batch()
		got := receive(t, c, queue, 600, 0)
		if list := strings.Fields(bodies(got)); strings.Join(slices.Sorted(slices.Values(list)), " ") != want {
			t.Errorf("%s: %v", scope, list)
		}
		if _, err := c.PurgeQueue(t.Context(), &sqs.PurgeQueueInput{QueueUrl: &queue}); err != nil {
			t.Fatal(err)
		}
		batch()
		if got := receive(t, c, queue, 600, 0); len(got) != len(strings.Fields(want)) {
			t.Errorf("%s: after a purge %s", scope, bodies(got))
		}
	}
}
