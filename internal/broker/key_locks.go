package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/keylocks"
	"github.com/polylog-mq/polylog/internal/record"
)

func (b *Broker) openKeyLocks() {
	b.KeyLocks = keylocks.New(keylocks.Options{
		Node: b.opts.Node, Clock: b.opts.Clock,
		Others:   b.otherNodes,
		Overlap:  func(node record.NodeID) { b.Items.MarkOverlap(node) },
		Orphaned: func(node record.NodeID, release func()) { b.Intents.AwaitNode(node, release) },
		Absent: func(node record.NodeID, a keylocks.Absence, done func()) {
			b.Items.MarkAbsence(node, a.Disconnected, a.AnyIdle, a.ExclusiveIdle, done)
		},
	})
}

// otherNodes returns the cluster's other nodes, without the retired ones. The result is read only.
func (b *Broker) otherNodes() []record.NodeID { return b.cachedNodes(b.Metadata.Members()).others }
