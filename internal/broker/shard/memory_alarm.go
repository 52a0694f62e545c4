package shard

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file has what a node does while some nodes of its cluster have a memory alarm (ADR 96).

// SetForwarding says whether other nodes have the memory that this one lacks. Once they lead its shards, this node then
// accepts records again. Its replicas receive them anyway, and the memory budget bounds the requests in flight.
func (n *Node) SetForwarding(forwards bool) { n.forwarding.Store(forwards) }

// leadsAny reports whether this node leads a data shard.
func (n *Node) leadsAny() bool {
	for _, s := range atomicptr.Load(&n.shards).byID {
		if s.Leads() {
			return true
		}
	}
	return false
}

// SetAlarmedNodes names the other nodes that have a memory alarm. It takes ownership of the slice.
func (n *Node) SetAlarmedNodes(nodes []record.NodeID) { atomicptr.Store(&n.alarmedNodes, &nodes) }

// anyLeaderAlarmed reports whether one of the nodes that SetAlarmedNodes has named leads a data shard.
func (n *Node) anyLeaderAlarmed() bool {
	alarmed := atomicptr.Load(&n.alarmedNodes)
	if alarmed == nil || len(*alarmed) == 0 {
		return false
	}
	for _, s := range atomicptr.Load(&n.shards).byID {
		if slices.Contains(*alarmed, s.Leader()) {
			return true
		}
	}
	return false
}

// forwardedRefusal is appendRefusal for records from another node. Their publisher has already sent more, so it cannot
// repeat them in order, and a refusal closes its channel. The leader therefore accepts them until the other nodes
// have learned of its alarm, and block their publishers.
func (m *Member) forwardedRefusal() error {
	err := m.appendRefusal()
	if !errors.Is(err, ErrMemoryLow) {
		return err
	}
	if h := m.node.health.get(); h.Memory.Exhausted() && m.node.Clock.Mono()-h.exhaustedAt < alarmSpreadTime {
		return nil
	}
	return err
}
