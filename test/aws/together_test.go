package aws

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestThreeProtocolsAtOnce has SQS, AMQP and Kafka write to one queue while they read
// it: SQS and AMQP share the messages, and Kafka sees them all.
func TestThreeProtocolsAtOnce(t *testing.T) {
	const each, prefetch = 40, 30
	s := harness.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := client(s)
	queue := create(t, c, "jobs", nil)
	ch, deliveries := consumeByAMQP(t, s, "jobs", prefetch)
	k, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.DefaultProduceTopic("jobs"), kgo.ConsumeTopics("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	var writers sync.WaitGroup
	defer writers.Wait()
	for name, write := range map[string]func(string) error{
		"amqp":  func(v string) error { return ch.Publish("", "jobs", false, false, amqp.Publishing{Body: []byte(v)}) },
		"kafka": func(v string) error { return k.ProduceSync(ctx, kgo.StringRecord(v)).FirstErr() },
		"sqs": func(v string) error {
			_, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: &queue, MessageBody: &v})
			return err
		},
	} {
		writers.Go(func() {
			for i := range each {
				if err := write(fmt.Sprint(name, i)); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
	delivered, read := map[string]int{}, map[string]int{}
	for len(delivered) < 3*each && ctx.Err() == nil {
		for _, m := range receive(t, c, queue, 600, 0) {
			delivered[*m.Body]++
		}
		select {
		case d := <-deliveries:
			delivered[string(d.Body)]++
		default:
		}
	}
	for len(read) < 3*each && ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read[string(r.Value)]++ })
	}
	for _, name := range []string{"amqp", "kafka", "sqs"} {
		for i := range each {
			if v := fmt.Sprint(name, i); delivered[v] != 1 || read[v] != 1 {
				t.Errorf("%s was delivered %d times and read %d times", v, delivered[v], read[v])
			}
		}
	}
}

func consumeByAMQP(t *testing.T, s *harness.Server, queue string, prefetch int) (*amqp.Channel, <-chan amqp.Delivery) {
	t.Helper()
	conn, err := amqp.Dial(s.AMQP())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	return ch, deliveries
}

// TestVisibilityBatch gives each entry of a batch its own time and its own outcome.
func TestVisibilityBatch(t *testing.T) {
	c := client(harness.Start(t))
	queue := create(t, c, "jobs", nil)
	entries := []types.ChangeMessageVisibilityBatchRequestEntry{{Id: aws.String("bad"), ReceiptHandle: aws.String("?"), VisibilityTimeout: 1}}
	for body, seconds := range map[string]int32{"soon": 1, "late": 900} {
		send(t, c, queue, body)
		m := receive(t, c, queue, 600, 20)[0]
		entries = append(entries, types.ChangeMessageVisibilityBatchRequestEntry{
			Id:                m.Body,
			ReceiptHandle:     m.ReceiptHandle,
			VisibilityTimeout: seconds,
		})
	}
	out, err := c.ChangeMessageVisibilityBatch(t.Context(), &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: &queue, Entries: entries})
	if err != nil || len(out.Successful) != 2 || len(out.Failed) != 1 || *out.Failed[0].Id != "bad" {
		t.Fatalf("%+v, %v", out, err)
	}
	if got := receive(t, c, queue, 600, 20); len(got) != 1 || *got[0].Body != "soon" {
		t.Errorf("visible again: %v", got)
	}
}
