package monitoring

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	ids       = "0123456789abcdef0123456789abcdef-1122334455667788"
	sampled   = "00-" + ids + "-01"
	unsampled = "00-" + ids + "-00"
)

// TestTraces sends traced messages by each protocol, and expects these spans and no others.
func TestTraces(t *testing.T) {
	endpoint, spans := collect(t)
	s := harness.Start(t, "--tracing-endpoint", endpoint)
	traceKafka(t, s)
	traceAMQP(t, s)
	traceSQS(t, s)
	traceRedis(t, s)
	want := []string{
		"store orders 1", "store orders 3", "deliver orders 3", "store work 0", "deliver work 0", "deliver work 0 again",
		"store jobs 0", "deliver jobs 0", "store events 0", "deliver events 0",
	}
	for seen := map[string]bool{}; len(seen) < len(want); {
		select {
		case got := <-spans:
			seen[got] = true
			if !slices.Contains(want, got) {
				t.Fatalf("unexpected span: %s", got)
			}
		case <-time.After(patience):
			t.Fatalf("only %v of %q", seen, want)
		}
	}
}

// collect starts a collector that describes each span in a line.
func collect(t *testing.T) (endpoint string, spans chan string) {
	spans = make(chan string, 1000)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var request collector.ExportTraceServiceRequest
		if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &request) != nil || r.URL.Path != "/v1/traces" {
			spans <- "a bad request"
			return
		}
		for _, span := range request.ResourceSpans[0].ScopeSpans[0].Spans {
			spans <- describe(span)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, spans
}

func describe(s *trace.Span) string {
	if fmt.Sprintf("%x-%x", s.TraceId, s.ParentSpanId) != ids || len(s.SpanId) != 8 || s.StartTimeUnixNano > s.EndTimeUnixNano {
		return s.String()
	}
	words := []string{s.Name}
	for _, a := range s.Attributes {
		switch a.Key {
		case "messaging.polylog.offset":
			words = append(words, fmt.Sprint(a.Value.GetIntValue()))
		case "messaging.polylog.redelivered":
			words = append(words, "again")
		}
	}
	return strings.Join(words, " ")
}

// traceKafka writes two compressed batches, and reads from the middle of the second.
func traceKafka(t *testing.T, s *harness.Server) {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	check(t, err)
	defer c.Close()
	order := func(parent string) *kgo.Record {
		return &kgo.Record{Topic: "orders", Value: make([]byte, 500), Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte(parent)}}}
	}
	check(t, c.ProduceSync(t.Context(), order("nonsense")).FirstErr())
	check(t, c.ProduceSync(t.Context(), order(sampled), order(unsampled), order(sampled)).FirstErr())
	run(t, s, "", "consume orders --offset 2 --exit --timeout 3m", 0, "")
}

func traceAMQP(t *testing.T, s *harness.Server) {
	ch := channel(t, s)
	_, err := ch.QueueDeclare("work", true, false, false, false, nil)
	check(t, err)
	check(t, ch.PublishWithContext(t.Context(), "", "work", false, false, amqp.Publishing{Headers: amqp.Table{"traceparent": sampled}}))
	deliveries, err := ch.Consume("work", "", false, false, false, false, nil)
	check(t, err)
	check(t, (<-deliveries).Reject(true))
	check(t, (<-deliveries).Ack(false))
}

// channel opens an AMQP connection that ends with the test.
func channel(t *testing.T, s *harness.Server) *amqp.Channel {
	conn, err := amqp.Dial(s.AMQP() + "?heartbeat=60")
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	return ch
}

func traceSQS(t *testing.T, s *harness.Server) {
	c := sqs.New(sqs.Options{
		BaseEndpoint: aws.String("http://" + s.Address("aws")), Region: "eu-west-1",
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	})
	q, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("jobs")})
	check(t, err)
	_, err = c.SendMessage(t.Context(), &sqs.SendMessageInput{
		QueueUrl: q.QueueUrl, MessageBody: aws.String("x"),
		MessageAttributes: map[string]types.MessageAttributeValue{
			"traceparent": {DataType: aws.String("String"), StringValue: aws.String(sampled)},
		},
	})
	check(t, err)
	_, err = c.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: q.QueueUrl, WaitTimeSeconds: 20})
	check(t, err)
}

func traceRedis(t *testing.T, s *harness.Server) {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: patience})
	defer func() { _ = c.Close() }()
	check(t, c.XGroupCreateMkStream(t.Context(), "events", "g", "0").Err())
	check(t, c.XAdd(t.Context(), &redis.XAddArgs{Stream: "events", Values: []string{"value", "x", "traceparent", sampled}}).Err())
	check(t, c.XReadGroup(t.Context(), &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{"events", ">"}}).Err())
}
