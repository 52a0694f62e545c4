package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestWithoutAMajorityEveryProtocolSaysUnavailable, and an election before that fails no write.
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

	// By now the node knows, and it does not claim that something is missing either.
	expectUnavailable(t, last, map[string]expectation{
		"AMQP consume":     {consume, forced},
		"Redis":            {viaRedis("XADD stream * n 2"), "CLUSTERDOWN"},
		"SQS lookup":       {viaSQS("GetQueueUrl", `{"QueueName":"unknown"}`), unavailable},
		"Kafka lookup":     {describeKafkaTopic("unknown"), "ErrorCode:5 "},
		"/v1/ lookup":      {viaAdmin("GET", "/v1/queues/unknown", ""), unavailable},
		"/v1/ still shows": {viaAdmin("GET", "/v1/queues", ""), "jobs"},
		"aliveness test":   {viaAdmin("GET", "/api/aliveness-test/%2F", ""), unavailable},
		"AMQP connection":  {dialAMQP("guest:guest", ""), forced},
	})
}

// expectUnavailable checks the answers to requests. It gives up well before the 30 s for which
// a command waits for a leader that can be reached.
func expectUnavailable(t *testing.T, a *asker, requests map[string]expectation) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for name, got := range askAll(ctx, a, requests) {
		if !strings.Contains(got, requests[name].want) {
			t.Errorf("%s: want %s, got %s", name, requests[name].want, got)
		}
	}
}
