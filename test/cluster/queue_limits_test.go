package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// askSQS sends an SQS request, and returns the answer as an error unless it succeeds.
func askSQS(t *testing.T, s *harness.Server, operation, body string) error {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.Address("aws"), strings.NewReader(body))
	check(t, err)
	q.Header.Set("Content-Type", "application/x-amz-json-1.0")
	q.Header.Set("X-Amz-Target", "AmazonSQS."+operation)
	r, err := http.DefaultClient.Do(q)
	check(t, err)
	answer, err := io.ReadAll(r.Body)
	check(t, err)
	check(t, r.Body.Close())
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", r.Status, answer)
	}
	return nil
}

// limitedWriter writes a message with a body of 10 bytes. If the queue is full, the error must
// contain the text in its refusal field.
type limitedWriter struct {
	refusal string
	write   func(target string) error
}

func writersAt(t *testing.T, s *harness.Server, k *kgo.Client) map[string]limitedWriter {
	const body = "0123456789"
	ctx, ch, r := t.Context(), channelAt(t, s), redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: patience})
	t.Cleanup(func() { _ = r.Close() })
	check(t, ch.Confirm(false))
	return map[string]limitedWriter{
		"kafka": {"POLICY_VIOLATION", func(target string) error {
			return k.ProduceSync(ctx, &kgo.Record{Topic: target, Value: []byte(body)}).FirstErr()
		}},
		"kinesis": {"ThroughputExceeded", func(target string) error {
			in := &kinesis.PutRecordInput{StreamName: &target, PartitionKey: &target, Data: []byte(body)}
			_, err := streams.Client(s).PutRecord(ctx, in, func(o *kinesis.Options) { o.RetryMaxAttempts = 1 })
			return err
		}},
		"xadd": {"is full", func(target string) error { return r.Do(ctx, "XADD", target, "MAXLEN", 100, "*", "value", body).Err() }},
		"multi": {"is full", func(target string) error {
			p := r.TxPipeline()
			p.Do(ctx, "XADD", target, "*", "value", body)
			_, err := p.Exec(ctx)
			return err
		}},
		"sqs": {"Throttl", func(target string) error {
			return askSQS(t, s, "SendMessage", fmt.Sprintf(`{"QueueUrl":%q,"MessageBody":%q}`, target, body))
		}},
		"amqp": {"nack", func(target string) error {
			c, err := ch.PublishWithDeferredConfirm("", target, false, false, amqp.Publishing{Body: []byte(body)})
			if err == nil && !c.Wait() {
				return fmt.Errorf("nack from %s", target)
			}
			return err
		}},
	}
}

// fullQueues writes through every protocol to topics that are consumed as queues and have room
// for three messages.
func fullQueues(t *testing.T, follower, _ *harness.Server) {
	k, err := kgo.NewClient(kgo.SeedBrokers(follower.Kafka()))
	check(t, err)
	defer k.Close()
	writers := writersAt(t, follower, k)
	for limit, value := range map[string]int{"max-length": 3, "max-length-bytes": 30} {
		manage(t, follower, "PUT", "/api/policies/%2F/"+limit,
			fmt.Sprintf(`{"pattern":"-%s$","apply-to":"queues","definition":{%[1]q:%d,"overflow":"reject-publish"}}`, limit, value))
		for protocol, w := range writers {
			name := protocol + "-" + limit
			if _, stderr, code := follower.CLI("", "topic", "create", name, "--partitions", "1"); code != 0 {
				t.Fatal(stderr)
			}
			check(t, askSQS(t, follower, "ReceiveMessage", fmt.Sprintf(`{"QueueUrl":%q}`, name)))
			for i := range 4 {
				if err := w.write(name); i < 3 && err != nil || i == 3 && !strings.Contains(fmt.Sprint(err), w.refusal) {
					t.Errorf("%s, message %d: %v", name, i+1, err)
				}
			}
		}
	}
}

// transactionsInQueue leaves a transaction open while all leadership moves to node 3.
func transactionsInQueue(t *testing.T, follower, other *harness.Server) {
	const name = "transactional"
	ctx, ch := t.Context(), channelAt(t, follower)
	_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": 3, "x-max-length-bytes": 3})
	check(t, err)
	k, err := kgo.NewClient(kgo.SeedBrokers(follower.Kafka()), kgo.TransactionalID(name), kgo.DefaultProduceTopic(name))
	check(t, err)
	defer k.Close()
	for i, value := range []string{"a", "xx", "b", "xx", "c", "xx"} {
		check(t, k.BeginTransaction())
		check(t, k.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		if i == 5 {
			eventually(t, "node 2 is drained", func() bool {
				_, _, code := other.CLI("", "cluster", "drain", "2")
				return code == 0
			})
		}
		check(t, k.EndTransaction(ctx, value != "xx"))
	}
	manage(t, follower, "GET", "/api/queues/%2F/"+name, "", `"messages_ready":3,`)
	for _, want := range []string{"a", "b", "c", ""} {
		if d, _, err := ch.Get(name, true); err != nil || string(d.Body) != want {
			t.Fatalf("got %q, %v, want %q", d.Body, err, want)
		}
	}
}
