package broker

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// LiveNodes is Nodes without the nodes that are down, meaning that this node is not connected
// to them and knows of no group that they lead. If this node is not connected to a majority it
// returns all nodes, since it may itself be cut off. The result is read only.
func (b *Broker) LiveNodes() []Node {
	all := b.Nodes()
	if len(all) == 1 {
		return all
	}
	live := slices.DeleteFunc(slices.Clone(all), func(n Node) bool { return n.ID != b.opts.Node && !b.node.Connected(n.ID) })
	if len(live) == len(all) || countDataNodes(live) <= countDataNodes(all)/2 {
		return all
	}
	listed := map[record.NodeID]bool{b.Metadata.Controller(): true}
	for _, id := range b.Shards() {
		listed[b.node.Shard(id).Leader()] = true
	}
	for _, n := range live {
		listed[n.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(n Node) bool { return !listed[n.ID] })
}

func countDataNodes(nodes []Node) (n int) {
	for i := range nodes {
		if !nodes[i].Gateway {
			n++
		}
	}
	return n
}
