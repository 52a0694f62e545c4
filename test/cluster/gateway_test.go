package cluster

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestGateway: a fourth node without data serves Kafka, AMQP and SQS clients while a node with data
// is killed, and is retired in the end.
func TestGateway(t *testing.T) {
	t.Parallel()
	servers := three(t)
	if refused := harness.Refuses(t, "--cluster-gateway"); !strings.Contains(refused, "must join an existing cluster") {
		t.Errorf("a gateway without a cluster: %s", refused)
	}
	gateway := join(t, invite(t, servers[2]), "--cluster-gateway")
	until(t, gateway, "healthy with a gateway", func(s *status) bool {
		return s.Health == "ok" && len(s.Nodes) == 4 && s.Nodes[3].Gateway && s.Nodes[3].Keeps == 1 && s.Nodes[0].Keeps > 1
	})
	records := produce(t, gateway.Kafka())
	messages := startQueues(t, map[uint64]*harness.Server{1: gateway, 2: servers[2], 3: servers[3]}, false)
	a := askersOf(t, map[uint64]*harness.Server{4: gateway})[4]
	a.expect(t, viaKafka(&kmsg.FindCoordinatorRequest{CoordinatorKey: "group", CoordinatorKeys: []string{"group"}}),
		"ErrorCode:0 ErrorMessage:<nil> UnknownTags")
	// Tools spread an assignment over the brokers in Metadata, which include the gateway.
	a.expect(t, viaKafka(&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "assigned", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 3, 4}}},
	}}}), "NumPartitions:1 ReplicationFactor:3")
	a.expect(t, viaSQS("CreateQueue", `{"QueueName":"orders.fifo","Attributes":{"FifoQueue":"true","VisibilityTimeout":"600"}}`), "200 OK")
	for range 2 {
		a.expect(t, viaSQS("SendMessage", `{"QueueUrl":"orders.fifo","MessageBody":"first","MessageGroupId":"g","MessageDeduplicationId":"1"}`), "200 OK")
	}
	received := viaSQS("ReceiveMessage", `{"QueueUrl":"orders.fifo","MaxNumberOfMessages":10,"WaitTimeSeconds":20}`)(t.Context(), a)
	handles := regexp.MustCompile(`"ReceiptHandle":"[^"]*"`).FindAllString(received, -1)
	if len(handles) != 1 {
		t.Fatalf("a message that was sent twice with one deduplication id: %s", received)
	}

	servers[1].Kill()
	records.progress(20)
	messages.progress(1, 2, 3)
	if n := messages.takeNoticed(1); n.closes > n.cancels || n.nacks > 0 {
		t.Errorf("while a node with data died, the gateway's client noticed %+v", n)
	}
	if _, _, code := gateway.CLI("", "cluster", "safe-to-stop", "2"); code == 0 {
		t.Error("with node 1 down, the gateway says that node 2 is safe to stop")
	}
	a.expect(t, viaSQS("DeleteMessage", `{"QueueUrl":"orders.fifo",`+handles[0]+`}`), "200 OK")
	a.expect(t, viaSQS("GetQueueAttributes", `{"QueueUrl":"orders.fifo","AttributeNames":["All"]}`),
		`"ApproximateNumberOfMessagesNotVisible":"0"`)
	servers[1].Restart()
	safe(t, gateway, 2)
	gateway.Stop()
	gateway.Restart()
	messages.progress(1, 2, 3)
	records.end(gateway.Kafka())
	messages.end()
	directReplies(t, gateway, servers[2])
	counts(t, gateway, servers[2])
	retireGateway(t, gateway, servers[2])
}

// retireGateway removes node 4, which is possible only once it has stopped.
func retireGateway(t *testing.T, gateway, other *harness.Server) {
	t.Helper()
	for id, reason := range map[string]string{"4": "stop it first", "3": "add a node first"} {
		if _, errs, code := other.CLI("", "cluster", "retire", id); code == 0 || !strings.Contains(errs, reason) {
			t.Errorf("retiring node %s: exit code %d, %s", id, code, errs)
		}
	}
	gateway.Stop()
	_, errs, code := other.CLI("", "cluster", "recover", "--data-dir", gateway.Data(), "--lose-the-others")
	if code == 0 || !strings.Contains(errs, "belongs to a gateway") {
		t.Errorf("recovering from a gateway's folder: exit code %d, %s", code, errs)
	}
	eventually(t, "the gateway is retired", func() bool {
		_, _, code := other.CLI("", "cluster", "retire", "4")
		return code == 0
	})
	until(t, other, "a cluster of three", healthy)
	refusedWith(t, gateway, "retired")
}
