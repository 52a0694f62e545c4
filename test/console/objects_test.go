package console

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	// awkward contains characters that are special in URLs, HTML, JSON and terminals.
	awkward = `заказы:eu/a b?&#%"'<img src=x onerror=throw(1)>`
	// colouredError is an error text as a logger writes it to a terminal.
	colouredError = "\x1b[31mPaymentDeclined\x1b[0m: com.example.payments.gateway.AcquirerTimeoutException@" + longName + longName
)

// longestTopic has the most characters that Kafka allows.
var longestTopic = strings.Repeat(longName+".", 3)[:249]

func createKafkaObjects(t *testing.T, s *harness.Server) {
	client := func(more ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(more, kgo.SeedBrokers(s.Kafka()), kgo.AllowAutoTopicCreation(), kgo.ClientID(longName))...)
		check(t, err)
		t.Cleanup(c.Close)
		return c
	}
	producer := client()
	produce := func(i int) error {
		return producer.ProduceSync(t.Context(), &kgo.Record{Topic: longestTopic, Key: []byte(awkward), Value: order(i)}).FirstErr()
	}
	check(t, produce(0))
	// The group without members is the one whose offsets can be reset.
	idle := client(kgo.ConsumerGroup("group "+awkward), kgo.ConsumeTopics(longestTopic))
	check(t, idle.CommitRecords(t.Context(), idle.PollFetches(t.Context()).Records()...))
	idle.Close()
	modern := client(kgo.ConsumerGroup(longName), kgo.ConsumeTopics(longestTopic),
		kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer())
	check(t, modern.CommitRecords(t.Context(), modern.PollFetches(t.Context()).Records()...))

	// A share group starts at the end, so records must keep coming until it has one.
	shared := client(kgo.ShareGroup("share."+longName), kgo.ConsumeTopics(longestTopic))
	t.Run("share group", func(t *testing.T) {
		repeat(t, produce)
		for _, r := range shared.PollFetches(t.Context()).Records() {
			r.Ack(kgo.AckReject)
		}
		check(t, shared.FlushAcks(t.Context()))
	})
}

func createAMQPObjects(t *testing.T, s *harness.Server) {
	conn, err := amqp.DialConfig(s.AMQP(), amqp.Config{Properties: amqp.Table{"connection_name": "\x1b[2J" + awkward + longName}})
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.ExchangeDeclare(longName+awkward, "topic", true, false, false, false, nil))
	for name, args := range map[string]amqp.Table{
		longName + ".failed": nil, "stream " + awkward: {"x-queue-type": "stream"},
		awkward: {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": longName + ".failed"},
	} {
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		check(t, err)
	}
	check(t, ch.QueueBind(awkward, longName+".#", longName+awkward, false, nil))
	check(t, ch.QueueBind("stream "+awkward, "#", longName+awkward, false, nil))
	deliveries, err := ch.Consume(awkward, longName, false, false, false, false, nil)
	check(t, err)
	for i := range 4 {
		message := amqp.Publishing{MessageId: longName, Body: order(i), Headers: amqp.Table{"x-exception-message": colouredError}}
		check(t, ch.PublishWithContext(t.Context(), longName+awkward, longName, false, false, message))
		if d := <-deliveries; i > 0 { // the first stays in flight
			check(t, d.Reject(false))
		}
	}
}

func createAWSObjects(t *testing.T, s *harness.Server) {
	endpoint, transport := aws.String("http://"+s.Address("aws")), harness.AWSTransport{RoundTripper: http.DefaultTransport}
	login := aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
	})
	name := strings.ReplaceAll(longName, ".", "_")[:75]
	queues := sqs.New(sqs.Options{BaseEndpoint: endpoint, Region: "eu-west-1", Credentials: login, HTTPClient: transport})
	fifo, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{
		QueueName: aws.String(name + ".fifo"), Attributes: map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"},
	})
	check(t, err)
	_, err = queues.SendMessage(t.Context(), &sqs.SendMessageInput{
		QueueUrl:       fifo.QueueUrl,
		MessageBody:    aws.String(awkward),
		MessageGroupId: &name,
	})
	check(t, err)
	standard, err := queues.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name})
	check(t, err)
	_, err = queues.SendMessage(t.Context(), &sqs.SendMessageInput{
		QueueUrl:     standard.QueueUrl,
		MessageBody:  aws.String(awkward),
		DelaySeconds: 900,
	})
	check(t, err)
	topic := "sns_" + name
	command(t, s, "", "sns", "create", topic, "--tag", longName+"="+awkward, "--attribute", "DisplayName="+awkward)
	command(t, s, "", "sns", "subscribe", topic, name, "--filter", fmt.Sprintf(`{%s:[%s]}`, quote(longName), quote(awkward)))

	streams := kinesis.New(kinesis.Options{BaseEndpoint: endpoint, Region: "eu-west-1", Credentials: login, HTTPClient: transport})
	stream := "kinesis." + longName
	_, err = streams.CreateStream(t.Context(), &kinesis.CreateStreamInput{StreamName: &stream, ShardCount: aws.Int32(2)})
	check(t, err)
	_, err = streams.PutRecord(t.Context(), &kinesis.PutRecordInput{
		StreamName:   &stream,
		PartitionKey: aws.String(awkward),
		Data:         []byte{0, 1, 0xff},
	})
	check(t, err)
	_, err = streams.SplitShard(t.Context(), &kinesis.SplitShardInput{
		StreamName: &stream, ShardToSplit: aws.String("shardId-000000000000"), NewStartingHashKey: aws.String("1000"),
	})
	check(t, err)
	_, err = streams.RegisterStreamConsumer(t.Context(), &kinesis.RegisterStreamConsumerInput{
		StreamARN: aws.String("arn:aws:kinesis:eu-west-1:000000000000:stream/" + stream), ConsumerName: aws.String(longName),
	})
	check(t, err)
}

func createRedisObjects(t *testing.T, s *harness.Server) {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ClientName: longName, ReadTimeout: patience})
	t.Cleanup(func() { _ = c.Close() })
	const stream = "events:{eu} " + awkward
	check(t, c.XGroupCreateMkStream(t.Context(), stream, longName, "0").Err())
	for i := range 3 {
		check(t, c.XAdd(t.Context(), &redis.XAddArgs{Stream: stream, Values: []any{awkward, colouredError, "n", i}}).Err())
	}
	check(t, c.XReadGroup(t.Context(), &redis.XReadGroupArgs{
		Group:    longName,
		Consumer: awkward,
		Streams:  []string{stream, ">"},
		Count:    1,
	}).Err())
}

// createDefinitions creates the objects that belong to no protocol.
func createDefinitions(t *testing.T, s *harness.Server) {
	name := url.PathEscape(longName + awkward)
	for _, request := range [][3]string{
		{"PUT", "tenants/" + name, "{}"},
		{"PUT", "users/" + name, `{"password":"secret","tags":["management"]}`},
		{"PUT", "users/User", `{"password":"secret"}`}, // the name that the crawler types to check access
		{"PUT", "users/" + name + "/permission?tenant=" + url.QueryEscape(longName+awkward), fmt.Sprintf(`{"read":%q}`, "^"+longName)},
		{"PUT", "policies/" + name, fmt.Sprintf(`{"pattern":%q,"applyTo":"queues","definition":{"max-length":1000}}`, "^"+longName)},
		{"POST", "rules", fmt.Sprintf(`[{"principal":%q,"permission":"deny","operation":"all","host":"*","resource":"topic","name":%q}]`, longName+awkward, longestTopic)},
		{"POST", "quotas", fmt.Sprintf(`{"entity":{"user":%q},"set":{"producer_byte_rate":1000000}}`, longName+awkward)},
		{"POST", "tokens", fmt.Sprintf(`{"user":%q,"note":%[1]q}`, longName+awkward)},
		{"POST", "registry/subjects/" + longName + "-value/versions", `{"schema":"\"int\""}`},
		{"POST", "registry/subjects/" + longName + "-value/versions", `{"schema":"\"long\""}`},
		{"PUT", "management/parameters/shovel/%2F/" + name, fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":%q,"src-predeclared":true,"dest-uri":"amqp://"}}`, longName+awkward)},
		{"PUT", "management/parameters/federation-upstream/%2F/" + name, fmt.Sprintf(`{"value":{"uri":"amqp:///%s"}}`, name)},
		{"POST", "health/rules", `{"kind":"queue","name":"*","maxLag":"1ms"}`},
		{"POST", "health/rules", fmt.Sprintf(`{"kind":"shovel","name":"*","mute":"LINK_STOPPED","reason":%q}`, longName+awkward)},
		{"POST", "access-keys", fmt.Sprintf(`{"user":%q}`, longName+awkward)},
	} {
		r, err := http.NewRequestWithContext(t.Context(), request[0], s.HTTP()+"/v1/"+request[1], strings.NewReader(request[2]))
		check(t, err)
		response, err := http.DefaultClient.Do(r)
		check(t, err)
		_ = response.Body.Close()
		if response.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s: %s", request, response.Status)
		}
	}
}

// createTrash leaves a queue in the trash, and gives its name to another.
func createTrash(t *testing.T, s *harness.Server) {
	for _, verb := range []string{"create", "delete", "create"} {
		command(t, s, "", "queue", verb, "deleted "+awkward)
	}
}
