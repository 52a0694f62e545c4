package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// clientTimeout is when most clients of these tests give up.
const clientTimeout = 3 * time.Second

// overtaking is a scenario: a client abandons a request at one node and sends later requests to
// another. The response to the request o.look must then contain o.want.
type overtaking struct {
	name      string
	setUp     request
	abandoned request
	later     request
	look      request
	want      string
	// ok is text that the responses to o.setUp and o.later contain when those requests succeed.
	ok string
}

var overtakings = []overtaking{
	{"Redis SET", viaRedis("SET key 0"), viaRedis("SET key 1"), viaRedis("SET key 2"), viaRedis("GET key"), "got 2.", "got"},
	{
		"Redis XTRIM", viaRedis("XADD stream * n 0"), viaRedis("XTRIM stream MAXLEN 0"), viaRedis("XADD stream * n 2"),
		viaRedis("XREVRANGE stream + - COUNT 1"), "[n 2]", "got",
	},
	{
		"SQS PurgeQueue",
		viaSQS("CreateQueue", `{"QueueName":"purged"}`),
		viaSQS("PurgeQueue", `{"QueueUrl":"purged"}`),
		viaSQS("SendMessage", `{"QueueUrl":"purged","MessageBody":"later"}`),
		viaSQS("ReceiveMessage", `{"QueueUrl":"purged","WaitTimeSeconds":10}`),
		"later",
		"200 OK",
	},
	{
		"SQS SetQueueAttributes", viaSQS("CreateQueue", `{"QueueName":"changed"}`),
		viaSQS("SetQueueAttributes", `{"QueueUrl":"changed","Attributes":{"DelaySeconds":"1"}}`),
		viaSQS("SetQueueAttributes", `{"QueueUrl":"changed","Attributes":{"DelaySeconds":"2"}}`),
		viaSQS("GetQueueAttributes", `{"QueueUrl":"changed","AttributeNames":["DelaySeconds"]}`), `"DelaySeconds":"2"`, "200 OK",
	},
	{
		"DynamoDB PutItem", createTable, viaDynamoDB("PutItem", `{"TableName":"leases","Item":{"k":{"S":"a"},"v":{"S":"abandoned"}}}`),
		viaDynamoDB("PutItem", `{"TableName":"leases","Item":{"k":{"S":"a"},"v":{"S":"later"}}}`),
		viaDynamoDB("GetItem", `{"TableName":"leases","Key":{"k":{"S":"a"}}}`), "later", "200 OK",
	},
	{
		"/v1/",
		viaAdmin("GET", "/v1/exchanges", ""),
		viaAdmin("DELETE", "/v1/exchanges/x", ""),
		viaAdmin("PUT", "/v1/exchanges/x", `{"type":"direct"}`),
		viaAdmin("GET", "/v1/exchanges/x", ""),
		"200 OK",
		"200 OK",
	},
	{
		"SQL DROP",
		viaSQL("CREATE STREAM IF NOT EXISTS kept (n INT) WITH (KAFKA_TOPIC='kept', VALUE_FORMAT='JSON', PARTITIONS=1);"),
		viaSQL("DROP STREAM kept DELETE TOPIC;"),
		viaSQL("INSERT INTO kept VALUES (1);"),
		viaAdmin("GET", "/v1/topics/kept", ""),
		"200 OK",
		"200 OK",
	},
	{
		"Kafka DeleteTopics", viaAdmin("GET", "/v1/queues", ""), viaKafka(&kmsg.DeleteTopicsRequest{
			TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("again")}},
		}),
		viaSQS("CreateQueue", `{"QueueName":"again"}`), viaSQS("GetQueueUrl", `{"QueueName":"again"}`), "200 OK", "200 OK",
	},
}

func viaSQL(statement string) request {
	return viaAdmin("POST", "/v1/sql/ksql", fmt.Sprintf(`{"ksql":%q}`, statement))
}

var createTable = viaDynamoDB("CreateTable", `{"TableName":"leases","BillingMode":"PAY_PER_REQUEST",
	"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]}`)

// abandonAfter sends the requests to a node that cannot answer, and gives them up.
func abandonAfter(t *testing.T, timeout time.Duration, a *asker, more ...request) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for _, o := range overtakings {
		more = append(more, o.abandoned)
	}
	var all sync.WaitGroup
	for _, r := range more {
		all.Go(func() { r(ctx, a) })
	}
	all.Wait()
}

// forOvertakings runs a function for each overtaking in parallel.
func forOvertakings(t *testing.T, step string, fn func(*testing.T, overtaking)) {
	t.Helper()
	var all sync.WaitGroup
	for _, o := range overtakings {
		all.Go(func() { t.Run(step+" "+o.name, func(t *testing.T) { fn(t, o) }) })
	}
	all.Wait()
}

func setUpOvertakings(t *testing.T, a *asker) {
	t.Helper()
	forOvertakings(t, "set-up", func(t *testing.T, o overtaking) { a.expect(t, o.setUp, o.ok) })
}

func overtake(t *testing.T, a *asker) {
	t.Helper()
	forOvertakings(t, "later", func(t *testing.T, o overtaking) { a.expect(t, o.later, o.ok) })
}

// checkOvertakings runs after the node that received the abandoned requests has rejoined the
// cluster. It checks that those requests have not undone the later ones.
func checkOvertakings(t *testing.T, returned, other *asker) {
	t.Helper()
	// A node forwards commands in order, so these writes to all shards follow the abandoned ones.
	returned.expect(t, viaAdmin("PUT", "/v1/exchanges/flush", `{"type":"direct"}`), "200 OK")
	eventually(t, "the node has written to all shards", func() bool {
		_, err := returned.redisClient.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for i := range 100 {
				p.Set(t.Context(), fmt.Sprint("flush-", i), i, 0)
			}
			return nil
		})
		return err == nil
	})
	forOvertakings(t, "check", func(t *testing.T, o overtaking) {
		got := ""
		eventually(t, "the node is available", func() bool {
			got = o.look(t.Context(), other)
			return !strings.Contains(got, "unavailable")
		})
		if !strings.Contains(got, o.want) {
			t.Errorf("the abandoned request has undone the later one: want %s, got %s", o.want, got)
		}
	})
}

// transactor commits a group's offset in transactions, as a consume-transform-produce loop does.
type transactor struct {
	producer int64
	epoch    int16
}

const transactorID = "processor" // transactional id and group id, so one node coordinates both

func (x transactor) addGroup() request {
	return viaKafka(&kmsg.AddOffsetsToTxnRequest{
		TransactionalID: transactorID,
		ProducerID:      x.producer,
		ProducerEpoch:   x.epoch,
		Group:           transactorID,
	})
}

func (x transactor) sendOffset(offset int64) request {
	return viaKafka(&kmsg.TxnOffsetCommitRequest{
		TransactionalID: transactorID, Group: transactorID, ProducerID: x.producer, ProducerEpoch: x.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic:      "input",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	})
}

func (x transactor) commit() request {
	return viaKafka(&kmsg.EndTxnRequest{TransactionalID: transactorID, ProducerID: x.producer, ProducerEpoch: x.epoch, Commit: true})
}

// atCoordinator tries the nodes in turn until one answers without an error.
func atCoordinator(t *testing.T, r request, nodes ...*asker) (answer string) {
	t.Helper()
	turn := 0
	eventually(t, "a coordinator answers", func() bool {
		turn++
		answer = r(t.Context(), nodes[turn%len(nodes)])
		return strings.Contains(answer, "ErrorCode:0 ") && strings.Count(answer, "ErrorCode:") == strings.Count(answer, "ErrorCode:0 ")
	})
	return answer
}

// TestRequestsAbandonedAtANodeThatIsCutOff: the clients time out and continue at the other
// nodes. When the partition heals, the abandoned requests must not undo the later ones.
func TestRequestsAbandonedAtANodeThatIsCutOff(t *testing.T) {
	t.Parallel()
	network := threeProxied(t)
	nodes := askersOf(t, network.servers)
	until(t, network.servers[1], "led by all nodes", spread)
	nodes[1].expect(t, viaSQS("CreateQueue", `{"QueueName":"input"}`), "200 OK")
	setUpOvertakings(t, nodes[1])
	var x transactor
	var id uint64
	eventually(t, "the producer has an id", func() bool {
		id = 1 + id%3
		init := &kmsg.InitProducerIDRequest{
			TransactionalID:          new(transactorID),
			TransactionTimeoutMillis: 600_000,
			ProducerID:               -1,
			ProducerEpoch:            -1,
		}
		got, err := init.RequestWith(t.Context(), nodes[id].kafkaClient.SeedBrokers()[0])
		check(t, err)
		x = transactor{got.ProducerID, got.ProducerEpoch}
		return got.ErrorCode == 0
	})
	coordinator, others := nodes[id], []*asker{nodes[1+id%3], nodes[1+(id+1)%3]}
	all := append([]*asker{coordinator}, others...)
	atCoordinator(t, x.addGroup(), all...)

	heal := network.isolate(id)
	abandonAfter(t, clientTimeout, askersOf(t, network.servers)[id], func(ctx context.Context, _ *asker) string {
		return x.sendOffset(20)(ctx, coordinator)
	})
	for _, r := range []request{x.sendOffset(20), x.commit(), x.addGroup(), x.sendOffset(30)} {
		atCoordinator(t, r, others...)
	}
	overtake(t, others[0])
	heal()

	checkOvertakings(t, coordinator, others[0])
	atCoordinator(t, x.commit(), all...)
	fetch := viaKafka(&kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{Group: transactorID}}})
	if got := atCoordinator(t, fetch, all...); !strings.Contains(got, "Offset:30 ") {
		t.Errorf("offset 30 was committed last, but the group has %s", got)
	}
}

// TestANodeThatWasFrozen: a node finds requests waiting in its sockets when it resumes. It must
// drop the requests of clients that have disconnected, and must not report as missing the
// objects that were created while it was frozen.
func TestANodeThatWasFrozen(t *testing.T) {
	t.Parallel()
	servers := three(t)
	nodes := askersOf(t, servers)
	frozen, other := nodes[3], nodes[1]
	setUpOvertakings(t, frozen)
	ch := channelAt(t, frozen.Server)

	frozen.Freeze()
	abandonAfter(t, clientTimeout, frozen)
	overtake(t, other)
	other.expect(t, viaSQS("CreateQueue", `{"QueueName":"new"}`), "200 OK")
	other.expect(t, viaKinesis("CreateStream", `{"StreamName":"fresh","ShardCount":1}`), "200 OK")
	manage(t, other.Server, "PUT", "/api/vhosts/tenant", "")
	manage(t, other.Server, "PUT", "/api/users/ann", `{"password":"secret-enough","tags":""}`)
	for _, vhost := range []string{"tenant", "%2F"} {
		manage(t, other.Server, "PUT", "/api/permissions/"+vhost+"/ann", `{"configure":".*","write":".*","read":".*"}`)
	}

	lookups := map[string]expectation{
		"SQS":     {viaSQS("SendMessage", `{"QueueUrl":"new","MessageBody":"m"}`), "200 OK"},
		"Kinesis": {viaKinesis("DescribeStreamSummary", `{"StreamName":"fresh"}`), "200 OK"},
		"Kafka":   {describeKafkaTopic("fresh"), "Partition:0 "},
		"/v1/":    {viaAdmin("GET", "/v1/queues/new", ""), "200 OK"},
		"Redis":   {viaRedis("AUTH ann secret-enough"), "got OK"},
		"AMQP queue": {func(context.Context, *asker) string {
			_, err := ch.QueueDeclarePassive("new", true, false, false, false, nil)
			return fmt.Sprint(err)
		}, "<nil>"},
		"AMQP login": {dialAMQP("ann:secret-enough", "tenant"), "<nil>"},
	}
	// Resume the frozen node after 500 ms. By then the requests are usually waiting in its
	// sockets.
	defer time.AfterFunc(500*time.Millisecond, frozen.Thaw).Stop()
	for name, got := range askAll(t.Context(), askersOf(t, servers)[3], lookups) {
		// On a slow machine the node may need too long to reconnect.
		if !strings.Contains(got, lookups[name].want) && !strings.Contains(got, "unavailable") && !strings.Contains(got, "ErrorCode:5 ") {
			t.Errorf("%s: want %s, got %s", name, lookups[name].want, got)
		}
	}
	checkOvertakings(t, frozen, other)
}

// expectation is a request and text that its response must contain.
type expectation struct {
	request request
	want    string
}

// askAll sends requests in parallel and returns their answers, by name.
func askAll(ctx context.Context, a *asker, requests map[string]expectation) map[string]string {
	answers := map[string]string{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for name, e := range requests {
		all.Go(func() {
			got := e.request(ctx, a)
			mu.Lock()
			defer mu.Unlock()
			answers[name] = got
		})
	}
	all.Wait()
	return answers
}

func dialAMQP(login, vhost string) request {
	return func(_ context.Context, a *asker) string {
		conn, err := amqp.Dial("amqp://" + login + "@" + a.Address("amqp") + "/" + vhost)
		if err == nil {
			_ = conn.CloseDeadline(time.Now())
		}
		return fmt.Sprint(err)
	}
}

// TestImpatientClientsDuringAnElection: the clients give up long before a new leader is
// elected, so their requests must never reach the new leader.
func TestImpatientClientsDuringAnElection(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	nodes := askersOf(t, servers)
	setUpOvertakings(t, nodes[2])
	overtake(t, nodes[2])
	nodes[2].expect(t, viaSQS("CreateQueue", `{"QueueName":"empty"}`), "200 OK")
	for _, id := range []string{"2", "3"} {
		eventually(t, "node 1 leads in place of node "+id, func() bool {
			_, _, code := servers[1].CLI("", "cluster", "drain", id)
			return code == 0
		})
	}
	until(t, servers[2], "led by node 1", func(s *status) bool { return s.Nodes[0].Leads == s.Nodes[0].Keeps })

	servers[1].Kill()
	abandonAfter(t, 300*time.Millisecond, askersOf(t, servers)[2],
		viaRedis("XADD stream * n 3"), viaSQS("SendMessage", `{"QueueUrl":"empty","MessageBody":"late"}`))
	checkOvertakings(t, nodes[2], nodes[3])
	got := viaSQS("ReceiveMessage", `{"QueueUrl":"empty"}`)(t.Context(), nodes[3])
	if !strings.HasPrefix(got, "200 OK") || strings.Contains(got, "late") {
		t.Errorf("a queue whose only message was given up answers %s", got)
	}
}
