package shard

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// SetSheddingNodes names the other nodes that have shed their clients (ADR 96). Such a node may stay connected, but
// be too sick to release its clients' leases or to apply a change, so nothing waits for it. SetSheddingNodes takes
// ownership of the slice, and must not be called concurrently with itself.
func (n *Node) SetSheddingNodes(nodes []record.NodeID) {
	var before []record.NodeID
	if old := atomicptr.Swap(&n.sheddingNodes, &nodes); old != nil {
		before = *old
	}
	for _, node := range slices.Concat(before, nodes) {
		if slices.Contains(before, node) == slices.Contains(nodes, node) {
			continue
		}
		for _, id := range n.Shards() {
			if s := n.Shard(id); s.peerHandler != nil {
				s.Post(func() { s.peerHandler.PeerConnected(node, n.Connected(node)) })
			}
		}
	}
}

// Sheds reports whether another node has shed its clients.
func (n *Node) Sheds(node record.NodeID) bool {
	nodes := atomicptr.Load(&n.sheddingNodes)
	return nodes != nil && slices.Contains(*nodes, node)
}
