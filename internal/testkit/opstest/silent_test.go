package opstest

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const noLeader = "no leader answers for shards 1, 2"

// TestSilentShards: when the only node with data stops, its gateway shows no figure as zero, no list
// as empty and no check as passed.
func TestSilentShards(t *testing.T) {
	t.Parallel()
	data := single(t)
	n := gatewayOf(data)
	n.cli("queue", "create", "mails")
	n.cli("topic", "create", "orders")
	n.cli("stream", "create", "clicks", "--type", "redis")
	n.api("POST", "/v1/topics/orders/records", `[{"value":"one"}]`)
	n.contains(n.page("/groups"), "No groups yet")
	n.contains(n.api("GET", "/metrics/kafka", ""), `kafka_topic_partition_current_offset{partition="0",topic="orders"} 1`)
	n.page("/dead-letters")
	n.as("guest:guest").api("POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"mails","payload":"one","payload_encoding":"string","properties":{}}`)
	n.eventually("the gateway counts the message", func() bool {
		return strings.Contains(n.as("guest:guest").api("GET", "/api/overview", ""), `"messages_ready":1`)
	})
	if list := n.cli("queue", "list"); strings.Contains(list, "unknown") {
		t.Errorf("while the shards answer, the queues are:\n%s", list)
	}

	data.Stop()
	var all sync.WaitGroup // each check waits for the shards
	for name, check := range silentChecks {
		all.Go(func() {
			t.Run(name, func(t *testing.T) { check(&node{t: t, Server: n.Server, commandTime: defaultTimeout}) })
		})
	}
	all.Wait()
}

// unavailable checks that a page or route fails, and names the silent shards.
func unavailable(path string) func(*node) {
	return func(n *node) {
		status, answer := n.request("http", http.MethodGet, path, "")
		if status != http.StatusServiceUnavailable || !strings.Contains(strings.ToLower(answer), "no leader answers for shard") {
			n.t.Errorf("%s: status %d\n%.6000s", path, status, answer)
		}
	}
}

var silentChecks = map[string]func(*node){
	"queue list":     func(n *node) { n.contains(n.cli("queue", "list"), "mails", "unknown") },
	"queue describe": func(n *node) { n.contains(n.cli("queue", "describe", "mails"), "unknown") },
	"message find": func(n *node) {
		n.exits(5, "", "message find one", "0 found", "does not answer", `"orders" 0/0 and later`)
	},
	"stream list": func(n *node) { n.contains(n.cli("stream", "list"), "clicks", "unknown") },
	"topics": func(n *node) {
		if list := decoded[[]apitypes.Topic](n, n.api("GET", "/v1/topics", "")); len(list) != 1 || !list[0].Partitions[0].Unknown {
			n.t.Errorf("the topics are %+v", list)
		}
	},
	"page of queues":       func(n *node) { n.contains(n.page("/queues"), `"ready">unknown`, noLeader) },
	"page of topics":       func(n *node) { n.contains(n.page("/topics"), `"records">unknown`, noLeader) },
	"page of streams":      func(n *node) { n.contains(n.page("/streams"), `"entries">unknown`) },
	"page of groups":       unavailable("/groups"),
	"page of dead letters": unavailable("/dead-letters"),
	"page of a queue":      unavailable("/queue?name=mails"),
	"groups":               unavailable("/v1/groups"),
	"management API": func(n *node) {
		list := n.as("guest:guest").api("GET", "/api/queues", "")
		if !strings.Contains(list, `"state":"down"`) || strings.Contains(list, "messages") {
			n.t.Errorf("the queues are %s", list)
		}
	},
	"overview": func(n *node) {
		n.contains(n.as("guest:guest").api("GET", "/api/overview", ""), `"messages_ready":0`, `"polylog_queues_down":`)
	},
	"vhosts": func(n *node) {
		n.contains(n.as("guest:guest").api("GET", "/api/vhosts", ""), `"messages_ready":0`, `"polylog_queues_down":`)
	},
	"metrics": func(n *node) {
		page := n.api("GET", "/metrics/kafka", "")
		if strings.Contains(page, "current_offset{") || !strings.Contains(page, "kafka_topic_partitions{") {
			n.t.Errorf("the metrics are:\n%s", page)
		}
	},
	"health": func(n *node) {
		out, _, _ := n.tryCLI("", "health")
		n.contains(out, "the lag is unknown: "+noLeader, "the number of dead letters is unknown")
	},
}
