package mapping

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	kinesistypes "github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// clients holds one client per protocol. A destination whose name ends in "queue" is a queue,
// and any other a stream.
type clients struct {
	t       *testing.T
	ctx     context.Context
	server  *harness.Server
	kafka   *kgo.Client
	amqp    *amqp.Channel
	session *amqp10.Session
	sender  *amqp10.Sender
	redis   *redis.Client
	sqs     *sqs.Client
	kinesis *kinesis.Client
	urls    map[string]*string // of the queues
	wrong   int
}

func connect(ctx context.Context, t *testing.T, s *harness.Server) *clients {
	c := &clients{t: t, ctx: ctx, server: s, kinesis: streams.Client(s), urls: map[string]*string{}}
	c.kafka = c.kafkaClient(kgo.ProducerLinger(0))
	conn, err := amqp.Dial(s.AMQP())
	c.check(err)
	t.Cleanup(func() { _ = conn.Close() })
	c.amqp, err = conn.Channel()
	c.check(err)
	c.check(c.amqp.Confirm(false))
	c.check(c.amqp.Qos(100, 0, false))
	c.connectAMQP10()
	c.redis = redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: -1})
	t.Cleanup(func() { _ = c.redis.Close() })
	c.sqs = sqs.New(sqs.Options{
		BaseEndpoint: aws.String("http://" + s.Address("aws")), Region: "eu-west-1",
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	})
	return c
}

func (c *clients) kafkaClient(options ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.server.Kafka()))...)
	c.check(err)
	c.t.Cleanup(k.Close)
	return k
}

func (c *clients) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// compare reports the first few differences.
func (c *clients) compare(m *message, reader, got, want string) {
	c.t.Helper()
	if got == want {
		return
	}
	c.t.Errorf("seed %d: %s wrote %s %s %v, forwarded with %v\n%s reads %s\nwant %s",
		*seed, m.writer, show(m.key), show(m.body), showHeaders(m.headers), showHeaders(m.added), reader, got, want)
	c.wrong++
	if c.wrong == 10 {
		c.t.FailNow()
	}
}

func isQueue(name string) bool { return strings.HasSuffix(name, "queue") }

func (c *clients) declare(name string) {
	if isQueue(name) {
		out, err := c.sqs.CreateQueue(c.ctx, &sqs.CreateQueueInput{QueueName: &name})
		c.check(err)
		c.urls[name] = out.QueueUrl
		return
	}
	_, err := c.amqp.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	c.check(err)
}

// write returns once a message is stored.
func (c *clients) write(to string, m *message) {
	var err error
	switch m.writer {
	case "kafka":
		err = c.kafka.ProduceSync(c.ctx, &kgo.Record{Topic: to, Key: m.key, Value: m.body, Headers: m.headers}).FirstErr()
	case "amqp":
		confirm, err := c.amqp.PublishWithDeferredConfirm("", to, false, false, amqp.Publishing{Body: m.body, Headers: tableOf(m.headers)})
		c.check(err)
		if !confirm.Wait() {
			c.t.Fatal("a publish was not confirmed")
		}
	case "amqp10":
		err = c.writeAMQP10(to, m)
	case "redis":
		args := []any{"XADD", to, "*"}
		for _, f := range m.headers {
			args = append(args, f.Key, f.Value)
		}
		err = c.redis.Do(c.ctx, args...).Err()
	case "kinesis":
		_, err = c.kinesis.PutRecord(c.ctx, &kinesis.PutRecordInput{StreamName: &to, PartitionKey: aws.String(string(m.key)), Data: m.body})
	case "sqs":
		_, err = c.sqs.SendMessage(c.ctx, sendInput(c.urls[to], m))
	}
	c.check(err)
}

func sendInput(url *string, m *message) *sqs.SendMessageInput {
	in := &sqs.SendMessageInput{
		QueueUrl:          url,
		MessageBody:       aws.String(string(m.body)),
		MessageAttributes: map[string]sqstypes.MessageAttributeValue{},
	}
	if m.key != nil {
		in.MessageGroupId = aws.String(string(m.key))
	}
	for _, h := range m.headers {
		v := sqstypes.MessageAttributeValue{DataType: aws.String(sentType(h)), BinaryValue: h.Value}
		if sqsText(h.Value) {
			v = sqstypes.MessageAttributeValue{DataType: aws.String(sentType(h)), StringValue: aws.String(string(h.Value))}
		}
		in.MessageAttributes[h.Key] = v
	}
	return in
}

func (c *clients) forward(to string, all []*message) {
	var records []*kgo.Record
	for _, m := range all {
		records = append(records, &kgo.Record{Topic: to, Key: m.stored.Key, Value: m.stored.Value, Headers: m.stored.Headers})
	}
	c.check(c.kafka.ProduceSync(c.ctx, records...).FirstErr())
}

func (c *clients) readKafka(from string, n int) (records []*kgo.Record) {
	k := c.kafkaClient(kgo.ConsumeTopics(from))
	for len(records) < n {
		fetches := k.PollFetches(c.ctx)
		c.check(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// readAll reads a destination through each protocol that can, except Kafka.
func (c *clients) readAll(from string, want []*message) {
	c.readAMQP10(from, want)
	if isQueue(from) {
		c.readSQS(from, want)
		return
	}
	c.readAMQP(from, want)
	c.readRedis(from, want)
	c.readKinesis(from, want)
}

func (c *clients) readAMQP(from string, want []*message) {
	deliveries, err := c.amqp.ConsumeWithContext(c.ctx, from, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	c.check(err)
	for _, m := range want {
		d, ok := <-deliveries
		if !ok {
			c.t.Fatalf("the AMQP consumer of %s has ended", from)
		}
		c.check(d.Ack(false))
		delete(d.Headers, "x-stream-offset")
		c.compare(m, "amqp", showAMQP(d.Body, d.ContentType, d.Headers), showAMQP(m.wantAMQP()))
	}
}

func (c *clients) readRedis(from string, want []*message) {
	entries, err := c.redis.Do(c.ctx, "XRANGE", from, "-", "+").Slice()
	c.check(err)
	if len(entries) != len(want) {
		c.t.Fatalf("%s has %d entries, want %d", from, len(entries), len(want))
	}
	for i, m := range want {
		var fields []header
		for list := entries[i].([]any)[1].([]any); len(list) > 0; list = list[2:] {
			fields = append(fields, header{Key: list[0].(string), Value: []byte(list[1].(string))})
		}
		c.compare(m, "redis", fmt.Sprint(showHeaders(fields)), m.wantRedis())
	}
}

func (c *clients) readKinesis(from string, want []*message) {
	first, err := c.kinesis.GetShardIterator(c.ctx, &kinesis.GetShardIteratorInput{
		StreamName: &from, ShardId: aws.String("shardId-000000000000"), ShardIteratorType: kinesistypes.ShardIteratorTypeTrimHorizon,
	})
	c.check(err)
	for iterator := first.ShardIterator; len(want) > 0; {
		out, err := c.kinesis.GetRecords(c.ctx, &kinesis.GetRecordsInput{ShardIterator: iterator})
		c.check(err)
		for i, r := range out.Records {
			c.compare(want[i], "kinesis", fmt.Sprintf("%q %q", aws.ToString(r.PartitionKey), r.Data), want[i].wantKinesis())
		}
		iterator, want = out.NextShardIterator, want[len(out.Records):]
	}
}

func (c *clients) readSQS(from string, want []*message) {
	for len(want) > 0 {
		out, err := c.sqs.ReceiveMessage(c.ctx, &sqs.ReceiveMessageInput{
			QueueUrl: c.urls[from], MaxNumberOfMessages: 10, VisibilityTimeout: 3600, WaitTimeSeconds: 20,
			MessageSystemAttributeNames: []sqstypes.MessageSystemAttributeName{"All"}, MessageAttributeNames: []string{"All"},
		})
		c.check(err)
		for i, got := range out.Messages {
			attributes := map[string]string{}
			for name, v := range got.MessageAttributes {
				attributes[name] = *v.DataType + " " + aws.ToString(v.StringValue) + string(v.BinaryValue)
			}
			c.compare(want[i], "sqs",
				fmt.Sprintf("%q %q %q", aws.ToString(got.Body), got.Attributes["MessageGroupId"], attributes), want[i].wantSQS())
		}
		want = want[len(out.Messages):]
	}
}
