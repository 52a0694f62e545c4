package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/polylog-mq/polylog/test/harness"
)

// asker sends single requests to one node, without retries, and returns the answers as text.
// It gives up, and closes the connection, when ctx is done.
type asker struct {
	*harness.Server
	kafkaClient *kgo.Client
	redisClient *redis.Client
}

// askersOf returns an asker for each node.
func askersOf(t *testing.T, servers map[uint64]*harness.Server) map[uint64]*asker {
	t.Helper()
	all := map[uint64]*asker{}
	for id, s := range servers {
		// Up to Kafka 3.7, and in librdkafka, a producer keeps its epoch across transactions.
		k, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.MaxVersions(kversion.V3_7_0()), kgo.RequestTimeoutOverhead(time.Minute))
		check(t, err)
		r := redis.NewClient(&redis.Options{Addr: s.Address("redis"), MaxRetries: -1, ReadTimeout: patience, ContextTimeoutEnabled: true})
		t.Cleanup(func() { k.Close(); _ = r.Close() })
		all[id] = &asker{s, k, r}
	}
	return all
}

// request is one request of any protocol.
type request func(context.Context, *asker) string

// expect repeats a request at a node until the answer contains want.
func (a *asker) expect(t *testing.T, r request, want string) {
	t.Helper()
	last := ""
	defer func() {
		if !strings.Contains(last, want) {
			t.Logf("the last answer: %s", last)
		}
	}()
	eventually(t, "a node answers "+want, func() bool { last = r(t.Context(), a); return strings.Contains(last, want) })
}

func viaRedis(command string) request {
	return func(ctx context.Context, a *asker) string {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		got, err := a.redisClient.Do(ctx, args...).Result()
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint("got ", got, ".")
	}
}

// viaKafka answers with the fields of the response, such as "ErrorCode:0 ".
func viaKafka(r kmsg.Request) request {
	return func(ctx context.Context, a *asker) string {
		got, err := a.kafkaClient.SeedBrokers()[0].Request(ctx, r)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%+v", got)
	}
}

func viaAdmin(method, path, body string) request {
	return func(ctx context.Context, a *asker) string { return overHTTP(ctx, method, a.HTTP()+path, body, nil) }
}

func viaSQS(operation, body string) request { return viaAWS("AmazonSQS."+operation, body) }

func viaKinesis(operation, body string) request { return viaAWS("Kinesis_20131202."+operation, body) }

func viaDynamoDB(operation, body string) request {
	return viaAWS("DynamoDB_20120810."+operation, body)
}

func viaAWS(target, body string) request {
	return func(ctx context.Context, a *asker) string {
		header := http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.1"}}
		return overHTTP(ctx, http.MethodPost, "http://"+a.Address("aws"), body, header)
	}
}

// overHTTP answers with the status, such as "200 OK", and the body.
func overHTTP(ctx context.Context, method, url, body string, header http.Header) string {
	q, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	q.Close = true
	if header != nil {
		q.Header = header
	}
	r, err := http.DefaultClient.Do(q)
	if err != nil {
		return err.Error()
	}
	answer, err := io.ReadAll(r.Body)
	if err = cmp.Or(err, r.Body.Close()); err != nil {
		return err.Error()
	}
	return r.Status + " " + string(answer)
}

func createKafkaTopic(name string) request {
	return viaKafka(&kmsg.CreateTopicsRequest{
		TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: -1}},
	})
}

func describeKafkaTopic(name string) request {
	return viaKafka(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
}
