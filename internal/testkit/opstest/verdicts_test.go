package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func TestVerdicts(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"expired jobs": findExpiredJobs, "delivery limit": findExhaustedJobs, "fanout without bindings": findLonelyFanout,
		"added partitions": findUnassignedPartitions, "hung stream consumer": findHungStreamConsumer,
		"deleted queues": findDeletedQueues, "feed and purge": noteChosenLosses, "refused expectations": refuseIdleExpectations,
		"next step of a hung group": nameStuckRecord,
	})
}

// verdicts returns the findings and notes about one object, each as "SEVERITY CODE CAUSE", and their messages.
func (n *node) verdicts(name, query string) (lines []string, messages string) {
	n.t.Helper()
	report := decoded[apitypes.Health](n, n.api("GET", "/v1/health"+query, ""))
	all := report.Notes
	for _, c := range report.Checks {
		all = append(all, c.Findings...)
	}
	for _, f := range all {
		if f.Object.Name == name {
			lines, messages = append(lines, strings.TrimSpace(f.Severity+" "+f.Code+" "+f.Cause)), messages+f.Message+"\n"
		}
	}
	return lines, messages
}

// awaitVerdict waits until an object has exactly one finding or note with the default limit, and returns its message.
func (n *node) awaitVerdict(name, want string) (message string) {
	n.t.Helper()
	n.eventually(name+" has only the "+want, func() bool {
		var lines []string
		lines, message = n.verdicts(name, "")
		return slices.Equal(lines, texts(want))
	})
	return message
}

// The worker finishes a job between any two observations, so only its backlog can show that it falls short.
func findExpiredJobs(n *node) {
	n.cli("queue", "create", "perishable", "--argument", "x-message-ttl=200")
	w := n.startWorker("perishable", 1)
	n.publishJobs("perishable", 1)
	held, finished := w.next(), int64(0)
	n.eventually("the loss warns", func() bool {
		n.enqueue("perishable", slices.Repeat(texts("job"), 20)...)
		w.Send(client.Channel, &wire.BasicAck{DeliveryTag: held})
		n.publishJobs("perishable", 1)
		held = w.next()
		finished++
		n.eventually("the acknowledgement counts", func() bool {
			all, err := ops.AwaitAccounts(n.t.Context(), n.Broker(), n.Broker().Queue("/", "perishable").Topic().Partitions, shard.CountsOnly)
			return err == nil && all[0].Queue != nil && all[0].Queue.Acknowledged == finished
		})
		lines, _ := n.verdicts("perishable", "?max-lag=1ms")
		return slices.Contains(lines, "warning MESSAGES_LOST expired")
	})
	n.awaitStats("perishable", func(s queues.QueueStats) bool { return s.Ready == 0 })
	w.Send(client.Channel, &wire.BasicAck{DeliveryTag: held})
	n.cli("health", "expect", "queue/perishable")
	n.contains(n.raises("perishable", "perishable MESSAGES_LOST expired"), "expired, without a dead-letter target", "lengthen the TTL")
	n.cli("check", "losses", "perishable")
}

func findExhaustedJobs(n *node) {
	n.cli("queue", "create", "exhausted", "--argument", "x-queue-type=quorum", "--argument", "x-delivery-limit=1")
	w := n.startWorker("exhausted", 1)
	n.publishJobs("exhausted", 1)
	for range 2 {
		w.Send(client.Channel, &wire.BasicReject{DeliveryTag: w.next(), Requeue: true})
	}
	n.publishJobs("exhausted", 1)
	w.acknowledge(1)
	n.contains(n.raises("exhausted", "exhausted MESSAGES_LOST delivery-limit"), "has lost 1", "Give the queue a dead-letter target")
	n.cli("check", "losses", "exhausted")
}

func findLonelyFanout(n *node) {
	n.cli("exchange", "create", "lonely", "--type", "fanout")
	n.publishAMQP("lonely", "", false)
	n.awaitVerdict("lonely", "note UNROUTABLE")
	n.cli("health", "expect", "exchange/lonely")
	n.raises("lonely", "lonely UNROUTABLE")
	n.cli("queue", "create", "company")
	n.api("POST", "/v1/bindings", `{"source":"lonely","destination":"company"}`)
	n.raises("lonely")
}

func findUnassignedPartitions(n *node) {
	n.cli("topic", "create", "grown", "-p", "1")
	n.produceLines("a\n", "grown")
	n.commitFirst("grown", &kmsg.JoinGroupResponse{Generation: -1}, "grown", 1)
	n.awaitTracked("grown", "grown")
	n.cli("topic", "alter", "grown", "--partitions", "2")
	n.produceLines("b\nc\n", "grown", "-p", "1")
	n.wantLag("grown", "", 2)
	n.contains(n.raises("grown", "grown READER_BEHIND unassigned"), "(lag 2) in added partitions", "Value:grown/1")
	n.cli("check", "lag", "grown", "--max-lag", "1h")
	n.fails(1, "check", "lag", "grown", "--max-lag", "1ms")
	n.fails(1, "check", "flows", "grown")
	n.cli("group", "seek", "grown", "--to", "end")
	n.raises("grown")
}

func findHungStreamConsumer(n *node) {
	n.cli("queue", "create", "journal", "--argument", "x-queue-type=stream")
	w := n.startWorker("journal", 1)
	n.publishJobs("journal", 3)
	n.staysQuiet("journal")
	n.cli("health", "expect", "queue/journal")
	n.contains(n.raises("journal", "journal READER_BEHIND hung"), "{Name:waiting Value:2}", "channel 1")
	w.acknowledge(3)
	n.raises("journal")
	w.Abort()
	n.raises("journal", "journal READER_BEHIND no-consumer")
}

func findDeletedQueues(n *node) {
	for _, name := range texts("binned", "erased") {
		n.cli("queue", "create", name)
		n.publishJobs(name, 2)
		n.raises(name, name+" READER_BEHIND no-consumer") // which also sets an expectation
	}
	n.cli("queue", "delete", "binned")
	n.cli("queue", "delete", "erased", "--permanent")
	for _, name := range texts("binned", "erased") {
		n.contains(n.awaitVerdict(name, "warning MESSAGES_LOST object-deleted"), "was deleted", " 2 unacknowledged")
		want := shown{"MESSAGES_LOST", "queue/" + name, apitypes.StatusWarning}
		if !slices.Contains(shownByMetrics(n.api("GET", "/metrics", "")), want) || !slices.Contains(shownOn(n.page("/findings")), want) {
			n.t.Errorf("the metrics or the console lack %v", want)
		}
		n.contains(n.cli("health", "-o", "wide"), "MESSAGES_LOST queue/"+name)
		n.cli("health", "expect", "queue/"+name, "--remove")
		n.awaitVerdict(name, "note MESSAGES_LOST object-deleted")
	}
	n.cli("trash", "restore", "binned")
	if lines, _ := n.verdicts("binned", ""); len(lines) > 0 {
		n.t.Errorf("the restored queue has %q", lines)
	}
}

func noteChosenLosses(n *node) {
	n.cli("queue", "create", "prices", "--argument", "x-message-ttl=1")
	n.publishJobs("prices", 6)
	n.awaitVerdict("prices", "note MESSAGES_LOST expired")
	n.staysQuiet("prices")

	n.cli("queue", "create", "emptied")
	n.cli("health", "expect", "queue/emptied")
	n.publishJobs("emptied", 2)
	n.cli("queue", "purge", "emptied")
	n.contains(n.awaitVerdict("emptied", "note MESSAGES_LOST purged"), "has dropped 2")

	c := n.amqp()
	n.cli("health", "expect", "queue/replies")
	n.must(c.Call(&wire.QueueDeclare{Queue: []byte("replies"), Exclusive: true}, &wire.QueueDeclareOk{}))
	n.publishJobs("replies", 2)
	n.verdicts("replies", "")
	c.Abort()
	n.eventually("the queue has gone with its client", func() bool { return n.Broker().Queue("/", "replies") == nil })
	if lines, _ := n.verdicts("replies", ""); len(lines) > 0 {
		n.t.Errorf("the exclusive queue has %q", lines)
	}
}

func refuseIdleExpectations(n *node) {
	n.cli("topic", "create", "unread", "-p", "1")
	refused := func(want string) {
		status, text := n.tryAPI("POST", "/v1/health/rules", `{"kind":"topic","name":"unread","strict":true}`)
		if status != http.StatusConflict || !strings.Contains(text, want) {
			n.t.Errorf("%d %s, want a refusal with %q", status, text, want)
		}
		if _, warning, code := n.tryCLI("", "health", "expect", "topic/unread"); code != 0 || !strings.Contains(warning, want) {
			n.t.Errorf("without --strict: exit code %d and %q, want a warning with %q", code, warning, want)
		}
	}
	refused("start its workers first")
	n.cli("group", "seek", "readers", "--topic", "unread", "--to", "0")
	refused("set one for the group")
	n.startWorker("unread", 1)
	n.eventually("the expectation is accepted", func() bool {
		_, _, code := n.tryCLI("", "health", "expect", "topic/unread", "--strict")
		return code == 0
	})
}

func nameStuckRecord(n *node) {
	n.cli("topic", "create", "secrets", "-p", "1")
	n.produceLines("a\nb\n", "secrets")
	joined, _ := n.joinAlone("stuck", "secrets", 0)
	if _, text, _ := n.tryCLI("", "group", "seek", "stuck", "--to", "end"); !strings.Contains(text, "members") {
		n.t.Errorf("a live group without a commit is not refused for its members: %s", text)
	}
	n.commitFirst("stuck", joined, "secrets", 1)
	n.contains(n.raises("stuck", "stuck READER_BEHIND hung"), "polylog consume secrets -p 0 -o 1 ", "group seek stuck --topic secrets -p 0 ")

	n.addUser("outsider", "management")
	n.cli("permission", "set", "outsider")
	n.cli("permission", "deny", "outsider", "all", "--topic", "secrets")
	op, err := ops.NewOperator(n.Server, access.Principal{Name: "outsider"}, "")
	n.must(err)
	found := slices.DeleteFunc(op.VisibleFindings(n.Monitor().Latest()), func(f health.Finding) bool { return f.Object.Name != "stuck" })
	if len(found) != 1 || strings.Contains(fmt.Sprint(found[0].Message, found[0].Remedy, found[0].Evidence), "secrets") {
		n.t.Errorf("a user who may not know the topic sees %+v", found)
	}
}
