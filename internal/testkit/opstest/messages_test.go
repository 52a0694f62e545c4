package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestMessages(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"Kinesis routing":    kinesisRouting,
		"FIFO rules":         fifoRules,
		"messages in flight": messagesInFlight,
		"reservation":        reservationHoldsConsumers,
	})
}

// Each front end writes a key to the Kinesis shard that PutRecord chooses, and does not block a merge.
func kinesisRouting(n *node) {
	n.cli("stream", "create", "routed", "--type", "kinesis", "--shards", "2")
	n.cli("queue", "create", "routed-from")
	var want []string
	write := func(key string, partition int) {
		n.submit("/produce", "name", "routed", "key", key, "value", "console")
		n.ingest("/v1/topics/routed/records?key="+key, "text/plain", "ingest")
		n.submit("/produce", "name", "routed-from", "key", key, "value", "redrive")
		n.cli("queue", "redrive", "routed-from", "--to", "routed")
		for _, via := range []string{"console", "ingest", "redrive"} {
			want = append(want, fmt.Sprint(partition, key, via))
		}
	}
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		put := n.aws("Kinesis_20131202.PutRecord", `{"StreamName":"routed","Data":"","PartitionKey":"`+key+`"}`)
		partition := strings.Count(put, "shardId-000000000001")
		want = append(want, fmt.Sprint(partition, key))
		write(key, partition)
	}
	n.aws("Kinesis_20131202.MergeShards", `{"StreamName":"routed","ShardToMerge":"shardId-000000000000","AdjacentShardToMerge":"shardId-000000000001"}`)
	write("b", 0)
	var got []string
	n.eventually("all records are readable", func() bool {
		got = strings.Fields(n.cli("consume", "routed", "-e", "-f", `%p%k%v\n`))
		return len(got) == len(want)
	})
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		n.t.Errorf("got %q, want %q", got, want)
	}
}

func fifoRules(n *node) {
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"rules.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true"}}`)
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"rules.fifo","MessageGroupId":"g","MessageBody":"a"}`)
	n.contains(n.submit("/produce", "name", "rules.fifo", "key", "g", "value", "a"), "duplicate")
	n.queueHolds("rules.fifo", "a")

	// A redrive is not deduplicated, because that would lose the message.
	n.cli("queue", "create", "rules")
	n.cli("stream", "create", "rules-stream", "--type", "kinesis")
	n.submit("/produce", "name", "rules", "key", "g", "value", "a")
	n.enqueue("rules", "keyless")
	for _, refusal := range [][2]string{{"rules.fifo", "needs a message group id"}, {"rules-stream", "needs a partition key"}} {
		status, text := n.tryAPI(http.MethodPost, queuePath("rules")+"/redrive", `{"to":"`+refusal[0]+`"}`)
		if status/100 != 4 || !strings.Contains(text, refusal[1]) {
			n.t.Errorf("redrive to %s: %d %s", refusal[0], status, text)
		}
	}
	n.queueHolds("rules.fifo", "a", "a")
	n.queueHolds("rules", "keyless")
}

// get leases a queue's next message to a session, as an AMQP consumer does. The channel receives
// its value, or "" if no message is ready.
func (n *node) get(name string) <-chan string {
	s, got := n.Broker().Queues.OpenSession(), make(chan string, 1)
	n.t.Cleanup(func() { s.Close(nil) })
	n.Broker().Queue("/", name).Get(s, false, nil, func(d *queues.Delivery, _ int64, ok bool, _ error) {
		if !ok {
			got <- ""
			return
		}
		got <- string(d.Record.Value)
	})
	return got
}

func messagesInFlight(n *node) {
	n.cli("queue", "create", "flying", "flying-to")
	n.enqueue("flying", "m-session", "m-sqs", "m-ready")
	<-n.get("flying")
	n.contains(n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"flying","VisibilityTimeout":3600}`), "m-sqs")
	n.queueHolds("flying", "m-session", "m-sqs", "m-ready")
	for i, m := range decoded[[]apitypes.Message](n, n.api("POST", queuePath("flying")+"/peek?max=10", "")) {
		if m.InFlight != (i < 2) {
			n.t.Errorf("%s: in flight is %v", m.Value.Text, m.InFlight)
		}
	}
	for mark, text := range map[string]string{
		"in flight":   n.cli("queue", "peek", "flying"),
		">in flight<": n.page("/messages", "name", "flying"),
	} {
		if strings.Count(text, mark) != 2 {
			n.t.Errorf("two messages should be marked in:\n%s", text)
		}
	}
	n.contains(n.cli("queue", "redrive", "flying", "--to", "flying-to", "--filter", "m-", "-n", "1"), "1 message moved")
	n.queueHolds("flying-to", "m-ready")
	n.queueHolds("flying", "m-session", "m-sqs")
	if op := n.latestOperation(apitypes.OperationDone); op.Skipped != 2 {
		n.t.Errorf("the redrive: %+v", op)
	}
}

// A consumer that asks while a redrive copies a message gets the next message.
func reservationHoldsConsumers(n *node) {
	n.cli("queue", "create", "reserved")
	n.enqueue("reserved", "first", "second")
	q, first := n.Broker().Queue("/", "reserved"), []record.Offset{0}
	reserve := func(owner uint64) ([]queues.Span, error) {
		return broker.AwaitValue(func(done func([]queues.Span, error)) { q.Reserve(owner, first, done) })
	}
	if spans, err := reserve(1); err != nil || !queues.Covers(spans, 0) {
		n.t.Fatal(spans, err)
	}
	got := n.get("reserved")
	if _, err := reserve(2); err == nil {
		n.t.Error("two owners reserved the same message")
	}
	if removed, err := broker.AwaitValue(func(done func(int64, error)) { q.Discard(nil, first, []int{len("first")}, done) }); removed != 1 {
		n.t.Fatal(removed, err)
	}
	if value := <-got; value != "second" {
		n.t.Errorf("the consumer got %q", value)
	}
}

func TestOperationOfAnotherNode(t *testing.T) {
	t.Parallel()
	first := single(t)
	token, err := first.Members().Invite(t.Context(), membership.Addresses{Listen: anyPort})
	if err != nil {
		t.Fatal(err)
	}
	other := startNode(t, token.String())
	first.numberedMessages("far", 200)
	other.eventually("the other node has the queues", func() bool { return other.Broker().Queue("/", "far-to") != nil })
	first.submit("/redrive", "name", "far", "to", "far-to", "rate", "1", "find", "ok")
	op := other.latestOperation(apitypes.OperationRunning)
	if op.Node != uint64(first.Broker().NodeID()) {
		t.Errorf("the operation runs at node %d", op.Node)
	}
	if status, text := other.tryAPI(http.MethodPost, queuePath("far")+"/redrive", `{"to":"far-to"}`); status != http.StatusConflict {
		t.Errorf("a second redrive: %d %s", status, text)
	}
	for _, step := range [][2]string{
		{"pause", apitypes.OperationPaused},
		{"resume", apitypes.OperationRunning},
		{"stop", apitypes.OperationStopped},
	} {
		other.cli("operation", step[0], op.ID)
		first.latestOperation(step[1])
	}
}
