package healthcollector

import (
	"context"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

var serviceReplicas = rpc.Service[rpc.None, replicaReport]{Name: "ops.replicas", Request: rpc.Empty, Answer: rpc.JSON[replicaReport]()}

// maxReportedPartitions bounds replicaReport.Missing.
const maxReportedPartitions = 1000

// replicaReport is what one node has found in its replicas.
type replicaReport struct {
	// Complete is false if a shard, or the node itself, has not answered.
	Complete bool
	Missing  []broker.MissingRecords
}

// ServeReplicas lets the other nodes of the cluster check this node's replicas.
func ServeReplicas(n ops.Node) {
	serviceReplicas.Handle(n.Calls(), func(rpc.None) (replicaReport, bool) { return checkOwnReplicas(context.Background(), n.Broker()), true })
}

func checkOwnReplicas(ctx context.Context, b *broker.Broker) replicaReport {
	ctx, cancel := b.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	missing, err := b.FindMissingRecords(ctx)
	return replicaReport{Complete: err == nil, Missing: missing[:min(len(missing), maxReportedPartitions)]}
}

// askReplicas returns the report of a node, which is empty if the node cannot be asked.
func askReplicas(ctx context.Context, n ops.Node, id record.NodeID) replicaReport {
	b := n.Broker()
	if id == b.NodeID() {
		return checkOwnReplicas(ctx, b)
	}
	ctx, cancel := n.Broker().WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	r, err := serviceReplicas.Ask(ctx, n.Calls(), id, rpc.None{})
	if err != nil {
		return replicaReport{}
	}
	return r
}

// observeRecords finds records that a node lacks. A node that does not answer is only counted,
// because the check cluster reports it.
func observeRecords(ctx context.Context, c *round) (string, error) {
	self, status := c.node.Broker().NodeID(), c.node.Members().Status()
	asked, nodes := []record.NodeID{self}, 1
	for i := range status.Nodes {
		if n := &status.Nodes[i]; n.ID != self {
			nodes++
			if n.Reachable() {
				asked = append(asked, n.ID)
			}
		}
	}
	reports := make([]replicaReport, len(asked))
	var answers sync.WaitGroup
	for i, id := range asked {
		answers.Go(func() { reports[i] = askReplicas(ctx, c.node, id) })
	}
	answers.Wait()
	checked := 0
	for i, r := range reports {
		if r.Complete {
			checked++
		}
		for _, m := range r.Missing {
			c.add(health.RecordsMissing, health.NodeObject(asked[i]), "node %d lacks records of %s (at least %d, below offset %d): consumers skip them while that node leads",
				asked[i], m.Partition, m.Count, m.Below).Amount = m.Count
		}
	}
	return fmt.Sprintf("no records are missing; nodes checked: %d of %d", checked, nodes), nil
}
