package ops

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// ErrStopping is the reason for ending a request because its node stops.
var ErrStopping = broker.ErrClosed

// NodeFacts is what every user with a role may know about a node and its cluster.
type NodeFacts struct {
	ID          record.NodeID
	ClusterID   [16]byte
	ClusterName string
	// Nodes is the number of the cluster's nodes.
	Nodes int
	// DefaultPartitions is the number of partitions of a topic that is created without one.
	DefaultPartitions int32
	// TrashRetention is 0 if deletions are permanent.
	TrashRetention time.Duration
}

// FactsOf describes a node that is serving.
func FactsOf(n Node) NodeFacts {
	b := n.Broker()
	return NodeFacts{
		ID: b.NodeID(), ClusterID: b.ClusterID(), ClusterName: b.Metadata.ClusterName(), Nodes: len(b.Nodes()),
		DefaultPartitions: b.DefaultPartitions(), TrashRetention: b.Metadata.TrashRetention(),
	}
}

// ResourcesOf returns the state of the disk and the memory of a node that is serving.
func ResourcesOf(n Node) shard.Health { return n.Broker().Health() }
