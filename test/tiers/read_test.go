package tiers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// A reader reads a stream or queue, and returns an error unless it finds exactly the records with
// the numbers from first to end - 1, in order.
type reader func(n *node, name string, first, end int) error

// readers are named after the stream or queue that each reads. They share none, so that no reader
// finds its records in the cache.
var readers = map[string]reader{
	"kafka": readKafka, "amqp": readAMQP, "redis": readRedis, "kinesis": readKinesis, "sqs-queue": readSQS, "amqp-queue": readAMQP,
	"sql": readSQL, "persistent": readSQL, "console": readConsole,
}

func TestEveryReader(t *testing.T) {
	t.Parallel()
	testEveryReader(t, newFolder(t).url())
}

// testEveryReader reads across two objects and on into the local tail.
func testEveryReader(t *testing.T, url string, credentials ...string) {
	n, names := start(t, append([]string{"--tier-url", url}, credentials...)...), slices.Sorted(maps.Keys(readers))
	n.declare(names...)
	end := n.fill(2, names...)
	for _, name := range names {
		if err := readers[name](n, name, 0, end); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if s := show[apitypes.Tier](n, "tier status"); s.Reads < int64(2*len(names)) || s.FailedReads > 0 {
		t.Errorf("after %d readers: %+v", len(names), s)
	}
	n.Kill() // the log alone must say what is tiered
	n.Restart()
	harness.Eventually(t, func() error {
		return equal("the local log start offset", n.offset("kafka", localStart), end-tailRecords)
	})
	check(t, equal("the log start offset", n.offset("kafka", startOffset), 0))
	check(t, equal("the offset of the oldest timestamp", n.offset("kafka", 0), 0))
	check(t, readKafka(n, "kafka", objectRecords/2, end))
	if r := show[apitypes.TierReport](n, "tier verify --read"); !r.OK || r.Objects < 2 || r.UnknownCount > 0 {
		t.Errorf("tier verify: %+v", r)
	}
}

func isQueue(name string) bool { return strings.HasSuffix(name, "queue") }

// declare creates a queue for each name that ends with "queue", and a stream for any other.
func (n *node) declare(names ...string) {
	ch := n.channel()
	for _, name := range names {
		var err error
		switch {
		case strings.HasPrefix(name, "sqs"):
			_, err = n.sqs().CreateQueue(bounded(n.t), &sqs.CreateQueueInput{QueueName: &name})
		case isQueue(name):
			_, err = ch.QueueDeclare(name, true, false, false, false, nil)
		default:
			_, err = ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		}
		check(n.t, err)
	}
}

// sequence checks that records arrive whole and in order.
type sequence struct {
	next int
	err  error
}

func (s *sequence) add(got string) {
	if s.err == nil && got != value(s.next) {
		s.err = fmt.Errorf("record %d is %.30q (%d bytes)", s.next, got, len(got))
	}
	s.next++
}

// result returns the first difference, once the reader has reached the end.
func (s *sequence) result(end int) error {
	return errors.Join(s.err, equal("the end", s.next, end))
}

func readKafka(n *node, name string, first, end int) error {
	from := map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().At(int64(first))}}
	c, ctx := n.client(kgo.ConsumePartitions(from), kgo.ConsumeResetOffset(kgo.NoResetOffset())), bounded(n.t)
	defer c.Close()
	s := sequence{next: first}
	for s.next < end {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { s.add(string(r.Value)) })
	}
	return s.result(end)
}

func (n *node) channel() *amqp.Channel {
	conn, err := amqp.Dial(n.AMQP())
	check(n.t, err)
	n.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(n.t, err)
	check(n.t, ch.Qos(100, 0, false))
	return ch
}

func readAMQP(n *node, name string, first, end int) error {
	var arguments amqp.Table
	if !isQueue(name) {
		arguments = amqp.Table{"x-stream-offset": int64(first)}
	}
	deliveries, err := n.channel().ConsumeWithContext(bounded(n.t), name, "", false, false, false, false, arguments)
	s := sequence{next: first}
	for err == nil && s.next < end {
		d, ok := <-deliveries
		if !ok {
			break
		}
		s.add(string(d.Body))
		err = d.Ack(false)
	}
	return errors.Join(err, s.result(end))
}

func readRedis(n *node, name string, first, end int) error {
	c := redis.NewClient(&redis.Options{Addr: n.Address("redis"), ReadTimeout: patience, MaxRetries: -1})
	defer c.Close()
	entries, err := c.XRevRangeN(n.t.Context(), name, "+", "-", int64(end-first)).Result()
	if err == nil && len(entries) > 0 { // read again from the id that was found
		entries, err = c.XRange(n.t.Context(), name, entries[len(entries)-1].ID, "+").Result()
	}
	if err != nil {
		return err
	}
	s := sequence{next: first}
	for _, e := range entries {
		s.add(fmt.Sprint(e.Values["value"]))
	}
	return s.result(end)
}

// readKinesis always starts at the first record.
func readKinesis(n *node, name string, _, end int) error {
	c, ctx := streams.Client(n.Server), bounded(n.t)
	oldest, err := c.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{
		StreamName: &name, ShardId: new("shardId-000000000000"), ShardIteratorType: "TRIM_HORIZON",
	})
	if err != nil {
		return err
	}
	var s sequence
	for iterator := oldest.ShardIterator; s.next < end; {
		out, err := c.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: iterator})
		if err != nil {
			return err
		}
		for _, r := range out.Records {
			s.add(string(r.Data))
		}
		iterator = out.NextShardIterator
	}
	return s.result(end)
}

// The access key of all SQS clients. A server without access keys accepts any.
const (
	accessKeyID     = "TIERSACCESSKEY000000"
	accessKeySecret = "the secret of the access key"
)

func (n *node) sqs() *sqs.Client {
	return sqs.New(sqs.Options{
		BaseEndpoint: new("http://" + n.Address("aws")), Region: "eu-west-1", Retryer: aws.NopRetryer{},
		HTTPClient: harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: accessKeyID, SecretAccessKey: accessKeySecret}, nil
		}),
	})
}

// readSQS receives no message after the last wanted one, and deletes what it receives.
func readSQS(n *node, name string, first, end int) error {
	c, ctx := n.sqs(), bounded(n.t)
	queue, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})
	if err != nil {
		return err
	}
	s := sequence{next: first}
	for s.next < end {
		out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
			QueueUrl: queue.QueueUrl, MaxNumberOfMessages: int32(min(10, end-s.next)), VisibilityTimeout: 3600, WaitTimeSeconds: 20,
		})
		if err != nil {
			return err
		}
		for _, m := range out.Messages {
			s.add(*m.Body)
			if _, err := c.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: queue.QueueUrl, ReceiptHandle: m.ReceiptHandle}); err != nil {
				return err
			}
		}
	}
	return s.result(end)
}

// readSQL reads with a client's query. If the name is "persistent", that query reads the
// results of a persistent query instead.
func readSQL(n *node, name string, first, end int) error {
	script := fmt.Sprintf(`CREATE STREAM %s_in (n INT, pad STRING) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON');`, name)
	source := name + "_in"
	if name == "persistent" {
		script, source = script+"CREATE STREAM copied AS SELECT n, pad FROM "+source+"; FLUSH;", "copied"
	}
	if _, err := n.SQL().Execute(script); err != nil {
		return err
	}
	rows, err := n.SQL().Rows(fmt.Sprintf("SELECT n, pad FROM %s WHERE n >= %d;", source, first))
	if err != nil {
		return err
	}
	s := sequence{next: first}
	for _, row := range rows {
		number, pad, _ := strings.Cut(strings.Trim(row, "[]"), ",")
		s.add(`{"n":` + number + `,"pad":` + pad + "}")
	}
	return s.result(end)
}

// readConsole checks only the beginning of each value, because a page shows no more.
func readConsole(n *node, name string, first, end int) error {
	const pageRecords = 100
	for ; first < end; first += pageRecords {
		response, err := http.Get(fmt.Sprintf("%s/messages?name=%s&from=offset&at=%d", n.HTTP(), name, first))
		if err != nil {
			return err
		}
		page, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return err
		}
		for number := first; number < min(first+pageRecords, end); number++ {
			if !strings.Contains(string(page), strings.ReplaceAll(value(number)[:30], `"`, "&#34;")) {
				return fmt.Errorf("the page from offset %d lacks record %d (%s)", first, number, response.Status)
			}
		}
	}
	return nil
}
