package mirror

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

var clusters = flag.Bool("clusters", false, "run the tests with several nodes at each site")

// startCluster starts nodes with data, followed by gateways, and waits until all are alive.
func startCluster(t *testing.T, data, gateways int) []node {
	nodes := []node{start(t, "--data-shards", "4", "--cluster-listen", harness.Reserve(t))}
	for i := 1; i < data+gateways; i++ {
		flags := []string{"--cluster-join", strings.TrimSpace(nodes[0].run("cluster invite")), "--cluster-listen", harness.Reserve(t)}
		if i >= data {
			flags = append(flags, "--cluster-gateway")
		}
		nodes = append(nodes, start(t, flags...))
	}
	awaitSafe(nodes, 0)
	return nodes
}

func awaitSafe(nodes []node, i int) {
	await(nodes[i].t, func() string {
		out, errs, code := nodes[i].CLI("", "cluster", "safe-to-stop", fmt.Sprint(i+1))
		return unless(code == 0, "node %d is not safe to stop: %s%s", i+1, out, errs)
	})
}

// connectAll returns a client that follows the leaders of a cluster.
func connectAll(t *testing.T, nodes []node) client {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.Kafka())
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(paceOfLoad))
	check(t, err)
	t.Cleanup(c.Close)
	return client{c, t}
}

// Each of the source's three nodes is killed in turn, and then one of the standby's four, which is operated
// through its gateway. The copy stays equal, and no topic stops.
func TestClusters(t *testing.T) {
	if !*clusters {
		t.Skip("it runs with 'make mirror-clusters'")
	}
	for kind, address := range sourceKinds {
		t.Run(kind, func(t *testing.T) {
			source, target := startCluster(t, 3, 0), startCluster(t, 4, 1)
			gateway, from := target[4], connectAll(t, source)
			source[0].run("topic create plain --partitions 8")
			source[0].run("queue create work")
			gateway.mirror(address(source[0]) + "," + address(source[1]) + "," + address(source[2]))
			advance := func(round int) {
				from.produce("plain", 8, 80)
				await(t, func() string {
					out, errs, _ := gateway.CLI("", "consume", "plain", "--exit", "--timeout", "2s")
					return unless(strings.Count(out, "\n") == 80*round, "the copy has %d records: %s %+v",
						strings.Count(out, "\n"), errs, gateway.status())
				})
			}
			gateway.awaitTopic("plain", apitypes.TopicFollowing, "")
			for i, n := range source {
				advance(2*i + 1)
				awaitSafe(source, i)
				n.Kill()
				advance(2*i + 2)
				n.Restart()
			}
			awaitSafe(target, 0)
			target[0].Kill()
			advance(7)
			from.commit("billing", "plain", 70)
			doAll(t, source[0].redis(), "SET key 1")
			gateway.awaitOffsets()
			if m := gateway.status(); slices.ContainsFunc(m.Topics, func(x apitypes.MirrorTopic) bool { return x.Remark() != "" }) {
				t.Errorf("after the changes of leaders: %+v", m)
			}
			if kind == "polylog" {
				awaitReply(t, gateway.redis(), "GET key", "1")
				refusesAll(t, gateway.redis(), "SET key 2", "DEL key", "XGROUP CREATE plain:{0} g 0")
			}
			gateway.run("mirror promote " + name)
			for p := range 8 {
				command := fmt.Sprint("consume plain --exit --format json --partition ", p)
				if want, got := source[0].run(command), gateway.run(command); got != want {
					t.Errorf("partition %d differs:\n%s\n%s", p, want, got)
				}
			}
			to := connectAll(t, target[1:])
			to.produce("plain", 8, 8)
			if to.committed("billing") != "70 -1 note" {
				t.Errorf("the group has %q", to.committed("billing"))
			}
			doAll(t, gateway.redis(), "SET key 2")
			gateway.prints("no records beyond", "mirror diverged "+name)
		})
	}
}
