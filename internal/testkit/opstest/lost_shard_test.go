package opstest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/server/config"
)

const (
	shardIsLost = "shard 2 is unavailable"
	// someNames is enough names for some to hash to each of two shards.
	someNames = 8
)

// unbalanced returns a cluster with a node in each of the racks, whose two shards are on the first three.
func unbalanced(t *testing.T, racks string) (nodes []*node) {
	for i, rack := range racks {
		invitation := ""
		if i > 0 {
			invitation = nodes[0].invitation()
		}
		nodes = append(nodes, startNode(t, invitation, func(c *config.Config) { c.Cluster.Balance, c.Cluster.Rack = "off", string(rack) }))
		if i == 2 || i == len(racks)-1 {
			nodes[0].awaitSettled()
		}
	}
	t.Cleanup(func() { stopAll(nodes...) })
	return nodes
}

func (n *node) cluster() apitypes.Cluster {
	return decoded[apitypes.Cluster](n, n.api("GET", "/v1/cluster", ""))
}

func (n *node) awaitSettled() {
	n.t.Helper()
	n.eventually("the cluster is healthy and settled", func() bool {
		s := n.cluster()
		return s.Health == "ok" && s.Settled
	})
}

// refuses runs a command that must end with the given exit code, and print the given texts.
func (n *node) refuses(command string, code int, texts ...string) {
	n.t.Helper()
	out, errs, got := n.tryCLI("", strings.Fields(command)...)
	n.contains(out+errs, texts...)
	if got != code {
		n.t.Errorf("%s: exit code %d, want %d:\n%s", command, got, code, errs)
	}
}

func TestRetiringSeveralNodes(t *testing.T) {
	t.Parallel()
	nodes := unbalanced(t, "abca")
	n := nodes[1]
	n.refuses("cluster retire 1 4", 5, "no node is retired", "only 2 nodes")
	n.refuses("cluster retire 4 99", 4, "'polylog cluster status' lists the nodes")
	if s := n.cluster(); len(s.Nodes) != 4 || slices.ContainsFunc(s.Nodes, func(n apitypes.ClusterNode) bool { return n.Retiring }) {
		t.Fatalf("the refused commands have left %+v", s.Nodes)
	}
	n.contains(n.cli("cluster", "retire", "1"), "node 1 is retired")
	if end, ok := errors.AsType[*membership.TurnedAway](nodes[0].Wait(t.Context())); !ok || !end.Planned {
		t.Errorf("the retired node ends with %v", end)
	}
	n.refuses("cluster retire 1 4 --cancel", 5, "the node was retired: 1; nothing was cancelled")
}

// TestLostShard: two of five nodes stop, and with them shard 2 and a rack. A node without a replica of that
// shard serves the other one, and names the cause for the rest. After the recovery a node can be lost again.
func TestLostShard(t *testing.T) {
	t.Parallel()
	nodes := unbalanced(t, "abcab")
	n := nodes[1]
	n.cli("cluster", "move", "2", "--from", "1", "--to", "4")
	n.awaitSettled()
	n.cli("cluster", "move", "2", "--from", "2", "--to", "5")
	n.awaitSettled()
	n.cli("queue", "create", "kept", "lost", "spare", "doomed")
	n.cli("topic", "create", "wide", "-p", "2")
	n.cli("sql", "-e", "CREATE STREAM wide (n INT) WITH (KAFKA_TOPIC='wide', VALUE_FORMAT='JSON'); CREATE STREAM copied AS SELECT * FROM wide")
	for i := range someNames {
		n.redisCommand("XADD", fmt.Sprint("r", i), "*", "n", "1")
	}
	lost := n.Broker().Queue("", "lost").Partition()
	if lost.Shard() != 2 || !n.Broker().Remote(2) {
		t.Fatalf("the queue is in shard %d", lost.Shard())
	}

	stopAll(nodes[2], nodes[3])
	n.eventually("shard 2 is unavailable", func() bool { return lost.CheckAvailable() != nil })
	var all sync.WaitGroup // some checks wait for the shard
	for name, check := range lostShardChecks {
		all.Go(func() {
			t.Run(name, func(t *testing.T) { check(&node{t: t, Server: n.Server, commandTime: defaultTimeout}) })
		})
	}
	all.Wait()
	for i := range someNames {
		if key := fmt.Sprint("r", i); n.Broker().Metadata.TopicOf("", key).Partitions[0].Shard() == 2 {
			n.contains(n.cli("stream", "delete", key), "deleted")
			break
		}
	}

	n.refuses("cluster recover --shard 2 --lose-nodes 3,4,5", 5, "has lost nodes 3,4, but the request names nodes 3,4,5")
	n.contains(n.cli("cluster", "recover", "--shard", "2", "--lose-nodes", "3,4"), `"CSAS_COPIED_1" in vhost "/" may lack`)
	n.contains(n.cli("sql", "-e", "SHOW QUERIES"), "shard 2 was recovered")
	n.contains(n.page("/sql-query", "name", "CSAS_COPIED_1"), `data-code="RESULTS_`, "shard 2 was recovered", "Accept the results")
	n.awaitSettled()
	for _, s := range n.cluster().Shards {
		if !slices.Equal(s.Voters, []uint64{1, 2, 5}) {
			t.Errorf("shard %d has the voters %v", s.ID, s.Voters)
		}
	}
}

var lostShardChecks = map[string]func(*node){
	"status": func(n *node) {
		n.eventually("both nodes are silent", func() bool { s := n.cluster(); return !s.Nodes[2].Alive && !s.Nodes[3].Alive })
		for _, text := range []string{n.cli("cluster", "status", "-o", "wide"), n.page("/cluster")} {
			n.contains(text, "ode 3: start it; if it is permanently lost, begin with 'polylog cluster recover --shard 2'",
				"hard 2: if the missing nodes are permanently lost", n.cluster().Nodes[4].SafeToStop.Why[:20], "node 4 cannot be reached")
		}
		n.contains(n.cli("cluster", "status"), "SAFE TO STOP", "not safe to stop node")
	},
	"one partition": func(n *node) {
		n.produceLines("x\n", "wide", "-p", "0")
		for _, from := range []string{"start", "-1", "@-1h", "0"} {
			n.contains(n.cli("consume", "wide", "-p", "0", "-e", "--offset", from), "x")
		}
		n.refuses("consume wide -p 1 -e --timeout 1s", 5, "partition 1 currently has no leader")
	},
	"queue delete": func(n *node) { n.contains(n.cli("queue", "delete", "doomed"), "an unknown number of messages") },
	"export":       func(n *node) { n.refuses("definitions export", 5, shardIsLost) },
	"peek":         func(n *node) { n.refuses("queue peek lost", 5, shardIsLost) },
	"group list":   func(n *node) { n.refuses("group list --timeout 1s", 5, "the list would be incomplete") },
	"topic describe": func(n *node) {
		n.refuses("topic describe wide --timeout 1s", 5, "partition 1 currently has no leader", "unknown", "PARTITION")
	},
	"topic list": func(n *node) {
		if list := n.cli("topic", "list", "-o", "json"); strings.Contains(list, `"replicas": 0`) {
			n.t.Errorf("the topics are %s", list)
		}
	},
	"new queues": func(n *node) {
		for i := range 4 {
			n.cli("queue", "create", fmt.Sprint("new", i))
		}
	},
	"AMQP": func(n *node) {
		conn, err := client.Open(n.t.Context(), n.dial(n.Address("amqp", false)), &client.Login{Vhost: "/", User: "guest", Password: "guest"})
		if err != nil {
			n.t.Fatal(err)
		}
		defer conn.Abort()
		declare := func(name string) string {
			return fmt.Sprint(conn.Call(&wire.QueueDeclare{Queue: []byte(name), Passive: true}, &wire.QueueDeclareOk{}))
		}
		n.contains(declare("kept"), "<nil>")
		n.contains(declare("lost"), shardIsLost)
	},
	"SQS": func(n *node) {
		status, answer := n.request("aws", http.MethodPost, "/", `{"QueueUrl":"http://localhost/000000000000/lost","AttributeNames":["All"]}`,
			"X-Amz-Target", "AmazonSQS.GetQueueAttributes", "Content-Type", "application/x-amz-json-1.0")
		n.contains(fmt.Sprint(status, answer), "503", shardIsLost)
	},
	"Redis": func(n *node) {
		ambiguous := 0
		for i := range someNames {
			key, want := fmt.Sprint("r", i), ":1"
			if n.Broker().Metadata.TopicOf("", key).Partitions[0].Shard() == 2 {
				want = "-CLUSTERDOWN " + shardIsLost
			} else if strings.Contains(n.tryRedis("TYPE", key), shardIsLost) {
				ambiguous++
			}
			n.contains(n.tryRedis("XLEN", key), want)
			n.contains(n.tryRedis("XINFO", "GROUPS", key), strings.Replace(want, ":1", "*", 1))
		}
		if ambiguous == 0 {
			n.t.Error("no stream of shard 1 has a name that hashes to shard 2")
		}
	},
}
