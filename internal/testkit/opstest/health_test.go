package opstest

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestHealthOfQueuesAndLinks(t *testing.T) {
	t.Parallel()
	n := single(t)
	for _, step := range []func(*node){
		acceptIntendedOverflow, reportStoppedRedrives, reportFailedFederation, reportOwnTarget, searchAllDeadLetters,
	} {
		step(n)
	}
}

func acceptIntendedOverflow(n *node) {
	n.cli("queue", "create", "declared", "--argument", "x-max-length=1", "--argument", "x-overflow=drop-head")
	n.enqueue("declared", "a", "b")
	n.cli("check", "queues")
	n.contains(n.rowOf(n.page("/queues"), "declared"), ">OK<")

	n.cli("queue", "create", "latest", "--set", "max-length=1")
	n.enqueue("latest", "a", "b")
	n.cli("check", "queues") // a buffer that nobody has read
	n.takeFirst("latest")
	n.enqueue("latest", "c")
	n.reports("queues", apitypes.HarmLoss, `"latest"`)
	n.reports("flows", apitypes.HarmLoss, `queue "latest" in vhost "/" has lost 1 (dropped at its max length)`)
	n.cli("health")
	n.api("PUT", "/v1/policies/ring", `{"pattern":"^latest$","applyTo":"queues","definition":{"overflow":"drop-head"}}`)
	n.cli("check", "queues")
	n.cli("check", "flows")
	n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_queue_full{queue="latest",vhost="/"} 0`)
}

func reportStoppedRedrives(n *node) {
	n.cli("queue", "create", "parked", "fine")
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"picky.fifo","Attributes":{"FifoQueue":"true"}}`)
	n.enqueue("parked", "keyless")
	n.cli("check", "redrives")
	n.tryAPI("POST", queuePath("parked")+"/redrive", `{"to":"picky.fifo"}`)
	n.reports("redrives", apitypes.HarmStopped, `"parked" in vhost "/" has stopped`, "needs a message group id")
	n.cli("queue", "redrive", "parked", "--to", "fine")
	n.reports("redrives", "", "none has failed")

	// A drain outlives the node that has started it, and its destination.
	n.enqueue("parked", "stranded")
	q := n.Broker().Queue("/", "parked")
	s := q.OwnSettings()
	s.Drain = queues.Drain{Below: 2, To: "gone"}
	err := broker.AwaitContext(n.t.Context(), func(done func(error)) {
		n.Broker().AlterQueue(nil, q, &metadata.QueueChange{Settings: &s}, done)
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.reports("redrives", apitypes.HarmStopped, `"parked" in vhost "/" has stopped`, "its destination was deleted")
	n.cli("queue", "delete", "parked")
	n.reports("redrives", "", "none has failed")
}

func reportFailedFederation(n *node) {
	n.cli("exchange", "create", "downstream")
	n.api("PUT", "/v1/management/parameters/federation-upstream/%2F/east",
		`{"value":{"uri":"amqp://stranger:wrong@`+n.Address("amqp", false)+`"}}`)
	n.cli("check", "federation")
	n.api("PUT", "/v1/policies/federated", `{"pattern":"^downstream$","applyTo":"exchanges","definition":{"federation-upstream":"east"}}`)
	n.reports("federation", apitypes.HarmStopped, `"downstream" in vhost "/" is not federated from "east"`)
	n.api("DELETE", "/v1/policies/federated", "")
	n.reports("federation", "", "0 running")
}

// A policy for all queues also gives the dead-letter queue a target: itself.
func reportOwnTarget(n *node) {
	n.cli("queue", "create", "app.failed")
	n.api("PUT", "/v1/policies/all", `{"pattern":"^app","applyTo":"queues","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"app.failed"}}`)
	n.cli("queue", "create", "app.work", "--argument", "x-max-length=1")
	n.eventually("the policy applies", func() bool { return n.Broker().Queue("/", "app.failed").Settings().DeadLetter })
	n.enqueue("app.work", "needle", "stays")
	n.reports("dead-letters", apitypes.HarmLag, `"app.failed" holds 1`)
}

// The page of dead letters reads only the newest, so it must not call a message absent.
func searchAllDeadLetters(n *node) {
	n.eventually("the console shows the dead letter", func() bool {
		n.Sampler().Take()
		return strings.Contains(n.page("/dead-letters"), "1 dead letter")
	})
	n.contains(n.page("/dead-letters", "find", "hay"), "No match among the newest", "Search all of app.failed")
	n.contains(n.page("/dead-letters", "find", "needle"), "1 message found", `href="search?`, "in=app.failed", "find=needle")
	n.contains(n.page("/search", "in", "app.failed", "find", "needle"), "1 message")
}
