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
	// differs lists the nodes whose committed entries it has found to differ from its own.
	differs []record.NodeID
}

// Reachable reports whether the node has sent a report lately.
func (n *NodeStatus) Reachable() bool { return n.State != Unreachable && n.State != Diverged }

// State is what a node's latest report says of it.
type State string

// The states. A node that is alive or drained counts toward every majority, and one that is
// behind toward those of the shards in which it is in sync.
const (
	Alive       State = "alive"
	Drained     State = "drained"
	Behind      State = "behind"
	Damaged     State = "damaged" // it counts like one that is alive, and repairs its files
	Starting    State = "starting"
	DiskFull    State = "disk full"
	SlowDisk    State = "slow disk"
	Unreachable State = "unreachable"
	Diverged    State = "diverged"
)

// troubles words the states in which a node does not count toward a majority.
var troubles = map[State]string{
	Starting: "is starting", DiskFull: "has a full disk", SlowDisk: "has a slow disk", Unreachable: "cannot be reached",
	Diverged: "has stopped because its data differs from the majority's",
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
	case r.Damaged:
		return Damaged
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
	// Lagging lists the voters and learners that are not in sync with the leader.
	Lagging []record.NodeID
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
		if shard.Joint = now.Joint; !s.Alone {
			shard.Lagging = m.reports.lagging(&shard)
		}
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
		if node.State.counts() && s.Lag(n.ID) != "" {
			node.State = Behind
		}
		s.Nodes = append(s.Nodes, node)
	}
	m.addDivergence(&s)
	return s
}

// The kinds of health.
const (
	HealthAlone    = "alone"    // one node: losing it stops everything
	HealthCopying  = "copying"  // one node votes; others have copies, or get them
	HealthOK       = "ok"       // one node can be lost
	HealthDegraded = "degraded" // some shard has no leader, or would have none if another node were lost
)

// Health returns the cluster's health and, if it is degraded or copying, the reason. It is
// HealthOK exactly if SafeToStop holds for every node.
func (s *Status) Health() (health, why string) {
	if s.Alone || len(s.Nodes) == 1 {
		return HealthAlone, ""
	}
	if n := s.leaderless(); n > 0 {
		return HealthDegraded, fmt.Sprintf("no leader for %d of %d shards%s", n, len(s.Shards), s.causes())
	}
	copying := false
	for i := range s.Shards {
		shard := &s.Shards[i]
		switch n, up := len(shard.Voters), len(s.working(shard)); {
		case n > 1 && up-1 <= n/2:
			return HealthDegraded, "no further node can be lost" + s.causes()
		case up == 0:
			return HealthDegraded, "the only node that votes does not work" + s.causes()
		case n == 1, shard.Joint:
			copying = true
		}
	}
	switch {
	case copying && slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.State == Diverged }):
		return HealthDegraded, "a copy is lost" + s.causes()
	case copying && len(s.Nodes) == 2:
		return HealthCopying, "the second node is a copy; with a third one either can be lost"
	case copying:
		return HealthCopying, "the new nodes vote once they hold all shards"
	}
	return HealthOK, ""
}

// SafeToStop returns why a member should not be stopped now, or "" if it is safe: every
// shard must keep a majority of voters that work.
func (s *Status) SafeToStop(id record.NodeID) string {
	for i := range s.Shards {
		shard := &s.Shards[i]
		left := len(slices.DeleteFunc(s.working(shard), func(v record.NodeID) bool { return v == id }))
		switch n := len(shard.Voters); {
		case shard.Joint:
			return fmt.Sprintf("the voters of shard %d are changing", shard.ID)
		case !slices.Contains(shard.Voters, id):
		case n == 1:
			return "it alone has a vote"
		case shard.Leader == 0:
			return fmt.Sprintf("shard %d has no leader", shard.ID)
		case left <= n/2:
			return fmt.Sprintf("of shard %d only %d of %d voters would be left that are alive and have caught up%s", shard.ID, left, n, s.causes())
		}
	}
	return ""
}

// Lag says in how many shards a node is not in sync with the leader, "" if in none.
func (s *Status) Lag(id record.NodeID) string {
	lagging := 0
	for i := range s.Shards {
		if slices.Contains(s.Shards[i].Lagging, id) {
			lagging++
		}
	}
	if lagging == 0 {
		return ""
	}
	return fmt.Sprintf("node %d is behind in %d of %d shards", id, lagging, len(s.Shards))
}

// working returns the voters of a shard that count toward its majority.
func (s *Status) working(shard *ShardStatus) []record.NodeID {
	return slices.DeleteFunc(slices.Clone(shard.Voters), func(v record.NodeID) bool {
		n := s.node(v)
		return n == nil || !n.State.counts() || slices.Contains(shard.Lagging, v)
	})
}

// causes lists the nodes that do not work, after a colon, and what to do about diverged ones.
func (s *Status) causes() string {
	var troubled []string
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.State.counts() {
			troubled = append(troubled, fmt.Sprintf("node %d %s", n.ID, troubles[n.State]))
		} else if lag := s.Lag(n.ID); lag != "" {
			troubled = append(troubled, lag)
		}
	}
	text := ""
	if troubled != nil {
		text = ": " + strings.Join(troubled, ", ")
	}
	if advice := s.divergenceAdvice(); advice != "" {
		text += "; " + advice
	}
	return text
}

// leaderless counts the shards without a leader.
func (s *Status) leaderless() (n int) {
	for i := range s.Shards {
		if s.Shards[i].Leader == 0 {
			n++
		}
	}
	return n
}

// node returns a member's status, nil if there is no such member.
func (s *Status) node(id record.NodeID) *NodeStatus {
	if i := slices.IndexFunc(s.Nodes, func(n NodeStatus) bool { return n.ID == id }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}
