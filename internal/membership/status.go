package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Status is the cluster as this node knows it.
type Status struct {
	Nodes  []NodeStatus
	Shards []ShardStatus
	// Alone: no cluster has been founded.
	Alone bool
}

// NodeStatus is the status of one node.
type NodeStatus struct {
	*member.Node
	State   State
	Version string
	Stalled int64 // ms
	// Leads and Keeps count the groups that it leads and has a replica of.
	Leads, Keeps int
}

// Reachable reports whether the node has sent a report lately.
func (n *NodeStatus) Reachable() bool { return n.State != Unreachable }

// State is what a node's latest report says of it.
type State string

// The states. Only a node that is alive or drained counts toward a majority.
const (
	Alive       State = "alive"
	Drained     State = "drained"
	Starting    State = "starting"
	DiskFull    State = "disk full"
	SlowDisk    State = "slow disk"
	Unreachable State = "unreachable"
)

// troubles words the states in which a node does not count toward a majority.
var troubles = map[State]string{
	Starting: "is starting", DiskFull: "has a full disk", SlowDisk: "has a slow disk", Unreachable: "cannot be reached",
}

// counts reports whether a node in this state can acknowledge entries.
func (s State) counts() bool { return troubles[s] == "" }

// state returns the state of the report's node. r is nil if there is no recent report.
func (r *report) state() State {
	switch {
	case r == nil:
		return Unreachable
	case r.Full:
		return DiskFull
	case r.Stalled >= slowDisk.Milliseconds():
		return SlowDisk
	case r.Starting:
		return Starting
	case r.Draining:
		return Drained
	}
	return Alive
}

// ShardStatus is the status of one group.
type ShardStatus struct {
	ID               record.ShardID
	Leader           record.NodeID // 0: none is known
	Voters, Learners []record.NodeID
	Behind           uint64
	// Joint is set while the voters change: a majority of the old ones is needed too.
	Joint bool
}

// Status returns the cluster as this node knows it.
func (m *Manager) Status() Status {
	members := m.members()
	s := Status{Alone: !members.Founded()}
	leads, keeps := map[record.NodeID]int{}, map[record.NodeID]int{}
	for _, id := range m.groups() {
		g := m.host.Group(id)
		if g == nil {
			continue
		}
		now := g.Status()
		shard := ShardStatus{ID: id, Leader: now.Leader, Voters: slices.Sorted(slices.Values(now.Voters)), Learners: slices.Sorted(slices.Values(now.Learners))}
		shard.Joint = now.Joint
		if r := m.reports.get(now.Leader); r != nil {
			shard.Behind = r.Leads[id].Behind
		}
		leads[now.Leader]++
		for _, n := range slices.Concat(now.Voters, now.Learners) {
			keeps[n]++
		}
		s.Shards = append(s.Shards, shard)
	}
	for _, n := range members.Nodes() {
		r := m.reports.get(n.ID)
		node := NodeStatus{Node: n, State: r.state(), Leads: leads[n.ID], Keeps: keeps[n.ID]}
		if r != nil {
			node.Version, node.Stalled = r.Version, r.Stalled
		}
		s.Nodes = append(s.Nodes, node)
	}
	return s
}

// The kinds of health.
const (
	HealthAlone    = "alone"    // one node: losing it stops everything
	HealthCopying  = "copying"  // one node votes; others have copies, or get them
	HealthOK       = "ok"       // one node can be lost
	HealthDegraded = "degraded" // some shard has no leader, or would have none if another node were lost
)

// Health returns the cluster's health and, if it is degraded or copying, the reason.
func (s *Status) Health() (health, why string) {
	if s.Alone || len(s.Nodes) == 1 {
		return HealthAlone, ""
	}
	counts := map[record.NodeID]bool{}
	var troubled []string
	for _, n := range s.Nodes {
		if counts[n.ID] = n.State.counts(); !counts[n.ID] {
			troubled = append(troubled, fmt.Sprintf("node %d %s", n.ID, troubles[n.State]))
		}
	}
	lost := ""
	if troubled != nil {
		lost = ": " + strings.Join(troubled, ", ")
	}
	if led := slices.DeleteFunc(slices.Clone(s.Shards), func(x ShardStatus) bool { return x.Leader == 0 }); len(led) < len(s.Shards) {
		return HealthDegraded, fmt.Sprintf("no leader for %d of %d shards%s", len(s.Shards)-len(led), len(s.Shards), lost)
	}
	copying := false
	for i := range s.Shards {
		shard := &s.Shards[i]
		up := 0
		for _, v := range shard.Voters {
			if counts[v] {
				up++
			}
		}
		switch n := len(shard.Voters); {
		case n > 1 && up-1 <= n/2:
			return HealthDegraded, "no further node can be lost" + lost
		case up == 0:
			return HealthDegraded, "the only node that votes does not work" + lost
		case n == 1, shard.Joint:
			copying = true
		}
	}
	switch {
	case copying && len(s.Nodes) == 2:
		return HealthCopying, "the second node is a copy; with a third one either can be lost"
	case copying:
		return HealthCopying, "the new nodes vote once they hold all shards"
	}
	return HealthOK, ""
}
