package failover

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/test/harness"
)

// The libraries for SQS, Kinesis, SQL and Redis have a pool of connections. An error in an answer leaves
// the connection in the pool, so the application stays at its node until the node closes it.

// pool returns a pool of HTTP connections that end with the context.
func pool(ctx context.Context) *http.Transport {
	return &http.Transport{DialContext: func(_ context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }}
}

func awsConfig(ctx context.Context, s *session) aws.Config {
	return aws.Config{
		BaseEndpoint: new("http://" + s.address),
		Region:       "eu-west-1",
		HTTPClient:   harness.AWSTransport{RoundTripper: pool(ctx)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	}
}

// createSQSQueue shortens the visibility timeout. A message whose delivery is lost with a connection returns only
// after that time, which by default is as long as the promise.
func createSQSQueue(ctx context.Context, s *session) (string, error) {
	in := &sqs.CreateQueueInput{QueueName: &s.object, Attributes: map[string]string{"VisibilityTimeout": "5"}}
	_, err := sqs.NewFromConfig(awsConfig(ctx, s)).CreateQueue(ctx, in)
	return s.object, err
}

func produceSQS(ctx context.Context, s *session) error {
	c := sqs.NewFromConfig(awsConfig(ctx, s))
	return s.retry(ctx, func() error {
		return s.send(ctx, func(body string) error {
			_, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: &s.object, MessageBody: &body})
			return err
		})
	})
}

func consumeSQS(ctx context.Context, s *session) error {
	c := sqs.NewFromConfig(awsConfig(ctx, s))
	return s.retry(ctx, func() error {
		for {
			out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &s.object, MaxNumberOfMessages: 10, WaitTimeSeconds: 20})
			if err != nil {
				return err
			}
			for _, m := range out.Messages {
				s.receive(*m.Body)
			}
			for _, m := range out.Messages {
				if _, err := c.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &s.object, ReceiptHandle: m.ReceiptHandle}); err != nil {
					return err
				}
			}
		}
	})
}

func createKinesisStream(ctx context.Context, s *session) (string, error) {
	in := &kinesis.CreateStreamInput{StreamName: &s.object, ShardCount: new(int32(1))}
	_, err := kinesis.NewFromConfig(awsConfig(ctx, s)).CreateStream(ctx, in)
	return s.object, err
}

func produceKinesis(ctx context.Context, s *session) error {
	c := kinesis.NewFromConfig(awsConfig(ctx, s))
	return s.retry(ctx, func() error {
		return s.send(ctx, func(body string) error {
			_, err := c.PutRecord(ctx, &kinesis.PutRecordInput{StreamName: &s.object, PartitionKey: &body, Data: []byte(body)})
			return err
		})
	})
}

func consumeKinesis(ctx context.Context, s *session) error {
	c := kinesis.NewFromConfig(awsConfig(ctx, s))
	start, err := c.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{
		StreamName: &s.object, ShardId: new("shardId-000000000000"), ShardIteratorType: types.ShardIteratorTypeTrimHorizon,
	})
	if err != nil {
		return err
	}
	iterator := start.ShardIterator
	return s.retry(ctx, func() error { // its pause is the interval of polling
		out, err := c.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: iterator})
		if err != nil {
			return err
		}
		for _, r := range out.Records {
			s.receive(string(r.Data))
		}
		iterator = out.NextShardIterator
		return nil
	})
}

// postSQL sends a request of the SQL API, and returns the body of a successful answer.
func postSQL(ctx context.Context, connections *http.Transport, url string, content map[string]any) (io.ReadCloser, error) {
	text, err := json.Marshal(content)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	response, err := connections.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		reason, _ := io.ReadAll(response.Body) // the status is reported in any case
		return nil, fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(reason))
	}
	return response.Body, nil
}

func executeSQL(ctx context.Context, connections *http.Transport, address, statement string) error {
	answer, err := postSQL(ctx, connections, "http://"+address+"/ksql", map[string]any{"ksql": statement})
	if err != nil {
		return err
	}
	defer answer.Close()
	_, err = io.Copy(io.Discard, answer)
	return err
}

func createSQLStream(ctx context.Context, s *session) (string, error) {
	statement := fmt.Sprintf("CREATE STREAM %s (n INT) WITH (kafka_topic='%[1]s', partitions=1, value_format='JSON');", s.object)
	return s.object, executeSQL(ctx, pool(ctx), s.address, statement)
}

func produceSQL(ctx context.Context, s *session) error {
	connections := pool(ctx)
	return s.retry(ctx, func() error {
		return s.send(ctx, func(body string) error {
			return executeSQL(ctx, connections, s.address, fmt.Sprintf("INSERT INTO %s (n) VALUES (%s);", s.object, body))
		})
	})
}

// consumeSQL runs a push query. That has no position to resume from, so each one reads the whole stream.
func consumeSQL(ctx context.Context, s *session) error {
	connections := pool(ctx)
	query := map[string]any{
		"sql":        "SELECT n FROM " + s.object + " EMIT CHANGES;",
		"properties": map[string]string{"auto.offset.reset": "earliest"},
	}
	return s.retry(ctx, func() error {
		answer, err := postSQL(ctx, connections, "http://"+s.address+"/query-stream", query)
		if err != nil {
			return err
		}
		defer answer.Close()
		last := ""
		for lines := bufio.NewScanner(answer); lines.Scan(); {
			last = lines.Text()
			var row [1]json.Number
			if json.Unmarshal(lines.Bytes(), &row) == nil { // the header and an error are objects
				s.receive(row[0].String())
			}
		}
		return fmt.Errorf("the query has ended after %s", last)
	})
}

const redisGroup = "workers"

func redisClient(ctx context.Context, s *session) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.address})
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return c
}

func createRedisGroup(ctx context.Context, s *session) (string, error) {
	return s.object, redisClient(ctx, s).XGroupCreateMkStream(ctx, s.object, redisGroup, "0").Err()
}

func produceRedis(ctx context.Context, s *session) error {
	c := redisClient(ctx, s)
	return s.retry(ctx, func() error {
		return s.send(ctx, func(body string) error {
			return c.XAdd(ctx, &redis.XAddArgs{Stream: s.object, Values: []string{"n", body}}).Err()
		})
	})
}

// consumeRedis blocks without a time limit. An entry whose delivery is lost with a connection stays pending, and the library
// hides the reconnection. So the consumer reads its pending entries after every read of new ones.
func consumeRedis(ctx context.Context, s *session) error {
	c := redisClient(ctx, s)
	read := func(from string) error {
		in := &redis.XReadGroupArgs{Group: redisGroup, Consumer: "worker", Streams: []string{s.object, from}, Block: 0}
		streams, err := c.XReadGroup(ctx, in).Result()
		if err != nil {
			return err
		}
		var ids []string
		for _, entry := range streams[0].Messages {
			s.receive(fmt.Sprint(entry.Values["n"]))
			ids = append(ids, entry.ID)
		}
		if ids == nil {
			return nil
		}
		return c.XAck(ctx, s.object, redisGroup, ids...).Err()
	}
	return s.retry(ctx, func() error {
		for {
			if err := read("0"); err != nil {
				return err
			}
			if err := read(">"); err != nil {
				return err
			}
		}
	})
}
