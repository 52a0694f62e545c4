package shard

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file has what a shard does while some disks of its cluster are full (ADR 69).

// SetFullNodes names the nodes whose replicas are starved or soon may be. It takes ownership of the slice.
func (n *Node) SetFullNodes(nodes []record.NodeID) { atomicptr.Store(&n.fullNodes, &nodes) }

// mayBeStarved reports whether another node's replica may be starved. The node's own request for results
// can arrive before its report. Only the group's loop may call it.
func (m *Member) mayBeStarved(node record.NodeID) bool {
	if full := atomicptr.Load(&m.node.fullNodes); full != nil && slices.Contains(*full, node) {
		return true
	}
	v := m.remoteSenders[node]
	return v != nil && v.resultsFrom != 0
}

// noteStarved asks the leader again for the results that a remote replica was to compute itself, once
// that replica is starved.
func (s *Shard) noteStarved() {
	g, before := s.Group(), s.away.starved
	s.away.starved = g != nil && g.Starved()
	if s.away.starved && !before && s.Remote() {
		s.proposalQueue.leaderChanged(s.Leader(), false)
	}
}

func (m *Member) majorityFull() bool {
	g := m.Group()
	return g != nil && g.MajorityFull()
}

// addFullDisks sets h.Forwards and h.FollowersFull.
func (n *Node) addFullDisks(h *Health) {
	if full := atomicptr.Load(&n.fullNodes); full == nil || len(*full) == 0 {
		h.Forwards = h.State == store.DiskFull && n.Gateway // a gateway has no replicas, and so is never among the full nodes
		return
	}
	h.Forwards = h.State == store.DiskFull
	for _, s := range atomicptr.Load(&n.shards).byID {
		h.Forwards = h.Forwards && !s.Leads() && !s.majorityFull()
		h.FollowersFull = h.FollowersFull || s.Leads() && s.majorityFull()
	}
}

// appendRefusal returns the error with which this node refuses records for the group, or nil.
func (m *Member) appendRefusal() error {
	h := m.node.health.get()
	return h.refusal(h.ownDiskRefuses() || h.FollowersFull && m.Leads() && m.majorityFull())
}

// Retained implements replica.Discarder.
func (s *Shard) Retained() (all []replica.Retained) {
	for _, p := range s.topics.All() {
		all = append(all, replica.Retained{Partition: p.ID(), LogStart: p.LogStart(), TieredEnd: tier.End(s.tiers.Objects(p.ID()))})
	}
	return all
}

// MayEvict implements replica.Discarder.
func (s *Shard) MayEvict(id record.PartitionID) bool {
	p := s.parts[id]
	return p != nil && s.node.MayEvict != nil && s.node.MayEvict(p)
}

// repeatLostDeletions is called when this node begins to lead. If the shard was recovered from a starved
// replica, its log lacks the deletions that the replica has already carried out, so they are logged again.
func (s *Shard) repeatLostDeletions() {
	if s.Shared() {
		return
	}
	for _, p := range s.topics.All() {
		cmd := &topic.DeleteRecords{Partition: p.ID(), Before: s.node.Store.LogStart(p.ID()), IgnorePolicy: true}
		if cmd.Before <= p.LogStart() {
			continue
		}
		s.ProposeOwn(KindTopic, cmd.AppendTo(nil), func(_ any, err error) {
			s.node.Log.Warn("a shard was recovered from a full disk: a deletion that only the lost nodes had logged is repeated",
				"shard", uint32(s.id), "partition", uint64(cmd.Partition), "below", int64(cmd.Before), "error", err)
		})
	}
}
