package cluster

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestWithoutAMajorityEveryProtocolSaysUnavailable also checks that an ordinary election fails
// no write.
func TestWithoutAMajorityEveryProtocolSaysUnavailable(t *testing.T) {
	t.Parallel()
	servers := three(t)
	first, _ := leader(t, servers, servers[1])
	last := askersOf(t, servers)[1+first%3]
	last.expect(t, viaSQS("CreateQueue", `{"QueueName":"jobs"}`), "200 OK")
	last.expect(t, viaKinesis("CreateStream", `{"StreamName":"events","ShardCount":1}`), "200 OK")
	last.expect(t, createTable, "200 OK")
	last.expect(t, viaRedis("XADD stream * n 0"), "got")
	const unavailable = "503 Service Unavailable"
	writes := map[string]expectation{
		"SQS send":    {viaSQS("SendMessage", `{"QueueUrl":"jobs","MessageBody":"m"}`), unavailable},
		"Kinesis put": {viaKinesis("PutRecord", `{"StreamName":"events","PartitionKey":"k","Data":"bQ=="}`), unavailable},
		"DynamoDB":    {viaDynamoDB("PutItem", `{"TableName":"leases","Item":{"k":{"S":"a"}}}`), unavailable},
		"/v1/ change": {viaAdmin("PUT", "/v1/exchanges/x", `{"type":"direct"}`), unavailable},
		"Redis XADD":  {viaRedis("XADD stream * n 1"), "unavailable"},
	}

	servers[first].Kill()
	for name, got := range askAll(t.Context(), last, writes) {
		if !strings.HasPrefix(got, "200 OK") && !strings.HasPrefix(got, "got") {
			t.Errorf("%s during an election: %s", name, got)
		}
	}

	onChannel := func(do func(*amqp.Channel) error) request {
		ch := channelAt(t, last.Server)
		return func(context.Context, *asker) string { return fmt.Sprint(do(ch)) }
	}
	const forced = "CONNECTION_FORCED - the cluster is unavailable"
	writes["SQS receive"] = expectation{viaSQS("ReceiveMessage", `{"QueueUrl":"jobs"}`), unavailable}
	writes["Kafka CreateTopics"] = expectation{createKafkaTopic("topic"), "ErrorCode:7 "}
	writes["AMQP declare"] = expectation{onChannel(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("declared", true, false, false, false, nil)
		return err
	}), forced}
	consume := onChannel(func(ch *amqp.Channel) error {
		_, err := ch.Consume("jobs", "", false, false, false, false, nil)
		return err
	})
	servers[1+(first+1)%3].Freeze()
	expectUnavailable(t, last, writes)

	// By now the node knows that it has no majority. It must answer "unavailable", never "not
	// found".
	expectUnavailable(t, last, map[string]expectation{
		"AMQP consume":     {consume, forced},
		"Redis":            {viaRedis("XADD stream * n 2"), "CLUSTERDOWN"},
		"Redis SUBSCRIBE":  {viaRedis("SUBSCRIBE news"), "EOF"}, // so that the client subscribes again
		"SQS lookup":       {viaSQS("GetQueueUrl", `{"QueueName":"unknown"}`), unavailable},
		"Kafka lookup":     {describeKafkaTopic("unknown"), "ErrorCode:5 "},
		"/v1/ lookup":      {viaAdmin("GET", "/v1/queues/unknown", ""), unavailable},
		"/v1/ still shows": {viaAdmin("GET", "/v1/queues", ""), "jobs"},
		"aliveness test":   {viaAdmin("GET", "/api/aliveness-test/%2F", ""), unavailable},
		"AMQP connection":  {dialAMQP("guest:guest", ""), forced},
	})

	eventually(t, "the node refuses clients", func() bool {
		return strings.Contains(viaSQS("ListQueues", "{}")(t.Context(), last), "connect to another node")
	})
	until(t, last.Server, "unavailable", func(s *status) bool { return s.Health == "degraded" && s.Unavailable })
	for command, want := range map[string]string{
		"cluster status": ": unavailable\n", "health": "the cluster is unavailable",
		"produce events --timeout 2s": "a node refuses clients while it has no majority",
	} {
		if out, errs, _ := last.CLI("m\n", strings.Fields(command)...); !strings.Contains(out+errs, want) {
			t.Errorf("%s says: %s%s", command, out, errs)
		}
	}
}

// TestACutBetweenTwoNodesIsAPause: the third node reaches both, so no request fails.
func TestACutBetweenTwoNodesIsAPause(t *testing.T) {
	t.Parallel()
	network := threeProxied(t)
	nodes := askersOf(t, network.servers)
	before := until(t, network.servers[1], "led by all nodes", spread)
	a, b, third := before.Leader, 1+before.Leader%3, 1+(before.Leader+1)%3
	var writers []func() error
	for _, id := range []uint64{a, b} {
		ch := channelAt(t, network.servers[id])
		check(t, ch.Confirm(false))
		for i := range 8 { // some in every shard
			name := fmt.Sprint(id, "-", i)
			_, err := ch.QueueDeclare("queue"+name, true, false, false, false, nil)
			check(t, err)
			nodes[id].expect(t, viaRedis("XADD stream"+name+" * n 0"), "got")
			writers = append(writers, func() error {
				c, err := ch.PublishWithDeferredConfirm("", "queue"+name, false, false, amqp.Publishing{})
				if err == nil && !c.Wait() {
					err = fmt.Errorf("a publish to queue%s is not confirmed", name)
				}
				return err
			}, func() error { return nodes[id].redisClient.Do(t.Context(), "XADD", "stream"+name, "*", "n", 1).Err() })
		}
	}

	network.sever(func(from, to uint64) bool { return from == a && to == b || from == b && to == a })
	noticed, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	for _, write := range writers {
		all.Go(func() {
			for tick := time.Tick(50 * time.Millisecond); noticed.Err() == nil; <-tick {
				if err := write(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	until(t, network.servers[third], "led by the third node", func(s *status) bool { n := s.Nodes[third-1]; return n.Leads == n.Keeps })
	eventually(t, "the cut connections have ended", func() bool {
		return strings.Contains(network.servers[b].Log(), "cannot reach a node") && !statusOf(t, network.servers[b]).Nodes[a-1].Alive
	})
}

// shed matches what a client reports when its node sheds or refuses it.
var shed = regexp.MustCompile(`connect to another node|connection reset by peer|broken pipe|EOF|channel/connection is not open`)

// expectUnavailable sends requests and checks their answers. The node may shed its clients at any
// moment, except on the HTTP port. It times out after 20 s, well below the 30 s for which a
// command may wait for a reachable leader.
func expectUnavailable(t *testing.T, a *asker, requests map[string]expectation) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for name, got := range askAll(ctx, a, requests) {
		onHTTPPort := strings.HasPrefix(name, "/v1/") || name == "aliveness test"
		if !strings.Contains(got, requests[name].want) && (onHTTPPort || !shed.MatchString(got)) {
			t.Errorf("%s: want %s, got %s", name, requests[name].want, got)
		}
	}
}

func TestDrainWithoutAMajorityIsRefused(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	servers[2].Kill()
	servers[3].Kill()
	for range 2 { // before and after node 1 has stepped down
		if _, errs, code := servers[1].CLI("", "cluster", "drain", "1"); code == 0 || !strings.Contains(errs, "no other node can take over") {
			t.Errorf("the drain ends with %d: %s", code, errs)
		}
	}
	if out, _, _ := servers[1].CLI("", "cluster", "status"); strings.Contains(out, "drained") {
		t.Errorf("the refused drain has changed the status:\n%s", out)
	}
}
