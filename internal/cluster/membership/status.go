package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Status is the cluster as this node knows it.
type Status struct {
	Nodes  []NodeStatus
	Shards []ShardStatus
	// Alone is true for a standalone node: no cluster has been founded.
	Alone bool
	// Outsiders are the running nodes of another cluster with the same id, which 'cluster
	// recover' has split off.
	Outsiders []transport.Outsider
}

// NodeStatus is the status of one node.
type NodeStatus struct {
	*member.Node
	State   State
	Version string
	Stalled int64 // ms
	// Leads is the number of groups that the node leads. Keeps is the number of groups of which
	// it has a replica.
	Leads, Keeps int
	// differs lists the peers whose committed entries the node has found to differ from its
	// own.
	differs []record.NodeID
	// misses lists the peers that the described node cannot reach, although the local node can.
	misses []record.NodeID
}

// Reachable reports whether the node has sent a report lately.
func (n *NodeStatus) Reachable() bool { return n.State != Unreachable && n.State != Diverged }

// State is a node's state, derived from its latest report.
type State string

// The node states. An alive or drained node counts toward the majority of every shard. A node
// that is behind counts only in the shards where it is in sync.
const (
	Alive       State = "alive"
	Drained     State = "drained"
	Behind      State = "behind"
	Damaged     State = "damaged" // counts toward majorities, except in its unreadable shards
	Starting    State = "starting"
	DiskFull    State = "disk full"
	SlowDisk    State = "slow disk"
	Unreachable State = "unreachable"
	Diverged    State = "diverged"
)

// troubles maps each state in which a node does not count toward a majority to its description.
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
	// Unreadable lists the nodes that cannot read some of the shard's records.
	Unreadable []record.NodeID
	// Joint is set while the voters change: a majority of the old ones is needed too.
	Joint bool
}

func newShardStatus(id record.ShardID, leader record.NodeID, r *replicas) ShardStatus {
	return ShardStatus{ID: id, Leader: leader, Voters: slices.Sorted(slices.Values(r.Voters)), Learners: slices.Sorted(slices.Values(r.Learners)), Joint: r.Joint}
}

// Status returns the cluster as this node knows it.
func (m *Manager) Status() Status {
	members := m.members()
	s := Status{Alone: !members.Founded()}
	leads, keeps := map[record.NodeID]int{}, map[record.NodeID]int{}
	for _, id := range m.groups() {
		var shard ShardStatus
		switch g := m.host.Group(id); {
		case g != nil:
			now := g.Status()
			shard = newShardStatus(id, now.Leader, &replicas{now.Term, now.Voters, now.Learners, now.Joint})
		case fault.On(fault.RemoteIsEmpty):
			continue
		default:
			shard = m.remoteShard(members, id)
		}
		if !s.Alone {
			shard.Lagging = m.reports.lagging(&shard)
		}
		if r := m.reports.get(shard.Leader); r != nil {
			shard.Behind = r.Leads[id].Behind
		}
		leads[shard.Leader]++
		for _, n := range slices.Concat(shard.Voters, shard.Learners) {
			keeps[n]++
		}
		s.Shards = append(s.Shards, shard)
	}
	for _, n := range members.Nodes() {
		r := m.reports.get(n.ID)
		node := NodeStatus{Node: n, State: r.state(), Leads: leads[n.ID], Keeps: keeps[n.ID]}
		if r != nil {
			node.Version, node.Stalled = r.Version, r.Stalled
			s.addUnreadable(n.ID, r.UnreadableGroups)
			for _, other := range members.Nodes() {
				if r.Partial && other.ID != n.ID && !slices.Contains(r.Reaches, other.ID) && m.reports.get(other.ID) != nil {
					node.misses = append(node.misses, other.ID)
				}
			}
		}
		if node.State.counts() && s.Lag(n.ID) != "" {
			node.State = Behind
		}
		s.Nodes = append(s.Nodes, node)
	}
	m.addDivergence(&s)
	return s
}

// addUnreadable records the shards in which a node cannot read some records.
func (s *Status) addUnreadable(id record.NodeID, groups []record.ShardID) {
	for i := range s.Shards {
		if shard := &s.Shards[i]; slices.Contains(groups, shard.ID) {
			shard.Unreadable = append(shard.Unreadable, id)
		}
	}
}

// The values of the cluster's health.
const (
	HealthAlone    = "alone"    // one node with data: losing it stops everything
	HealthCopying  = "copying"  // one voter; the other nodes are learners
	HealthOK       = "ok"       // one node can be lost
	HealthDegraded = "degraded" // a split, or some shard has no leader or too few good replicas to lose another node
)

// Health returns the cluster's health and, if it is degraded or copying, the reason. Without
// a split, it is HealthOK exactly if SafeToStop holds for every node.
func (s *Status) Health() (health, why string) {
	if advice := s.splitAdvice(); advice != "" {
		return HealthDegraded, advice
	}
	if s.Alone || len(s.Nodes) == 1 {
		return HealthAlone, ""
	}
	if n := s.leaderless(); n > 0 {
		return HealthDegraded, fmt.Sprintf("no leader for %d of %d shards%s", n, len(s.Shards), s.causes())
	}
	if s.DataNodes() == 1 {
		return HealthAlone, ""
	}
	copying := false
	for i := range s.Shards {
		shard := &s.Shards[i]
		switch n, up := len(shard.Voters), len(s.working(shard)); {
		case n > 1 && slices.ContainsFunc(shard.Voters, func(v record.NodeID) bool { return s.leftWithout(shard, v) <= n/2 }):
			return HealthDegraded, "no further node can be lost" + s.causes()
		case up == 0:
			return HealthDegraded, "the only node that votes does not work" + s.causes()
		case n == 1 && len(shard.Unreadable) > 0:
			return HealthDegraded, "a copy is incomplete" + s.causes()
		case n == 1, shard.Joint:
			copying = true
		}
	}
	switch {
	case copying && slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.State == Diverged }):
		return HealthDegraded, "a copy is lost" + s.causes()
	case copying && s.DataNodes() == 2:
		return HealthCopying, "the second node is a copy; with a third one either can be lost"
	case copying:
		return HealthCopying, "the new nodes vote once they hold all shards"
	}
	return HealthOK, ""
}

// Unavailable reports whether no shard of a cluster has a leader that this node reaches. Health
// is then HealthDegraded.
func (s *Status) Unavailable() bool {
	return len(s.Nodes) > 1 && !slices.ContainsFunc(s.Shards, func(shard ShardStatus) bool {
		leader := s.node(shard.Leader)
		return leader != nil && leader.Reachable()
	})
}

// SafeToStop returns why a member should not be stopped now, or "" if it is safe: every
// shard must keep a majority of voters that work.
func (s *Status) SafeToStop(id record.NodeID) string {
	if n := s.node(id); n != nil && n.Gateway {
		return ""
	}
	for i := range s.Shards {
		shard := &s.Shards[i]
		left := s.leftWithout(shard, id)
		switch n := len(shard.Voters); {
		case shard.Joint:
			return fmt.Sprintf("the voters of shard %d are changing", shard.ID)
		case slices.Contains(shard.Learners, id) && len(shard.Unreadable) > 0 && len(s.working(shard)) == 0:
			return fmt.Sprintf("it may have the only good copy of shard %d%s", shard.ID, s.causes())
		case !slices.Contains(shard.Voters, id):
		case n == 1:
			return "it alone has a vote"
		case shard.Leader == 0:
			return fmt.Sprintf("shard %d has no leader", shard.ID)
		case left <= n/2:
			return fmt.Sprintf("of shard %d only %d of %d voters would be left that are in sync and reach each other%s", shard.ID, left, n, s.causes())
		}
	}
	return ""
}

// retired returns a message that a node is no longer a member, naming the node that now has its
// address.
func (s *Status) retired(old *member.Node) string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Peers == old.Peers {
			return fmt.Sprintf("node %d was retired; node %d has its address, so ask about that one", old.ID, n.ID)
		}
	}
	return fmt.Sprintf("node %d was retired; ask about the id that its machine has now", old.ID)
}

// Lag returns a message with the number of shards in which a node is not in sync, or "" if
// there are none.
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

// working returns the voters of a shard that count toward its majority and have a good copy.
func (s *Status) working(shard *ShardStatus) []record.NodeID {
	return slices.DeleteFunc(slices.Clone(shard.Voters), func(v record.NodeID) bool {
		n := s.node(v)
		return n == nil || !n.State.counts() || slices.Contains(shard.Lagging, v) || slices.Contains(shard.Unreadable, v)
	})
}

// leftWithout returns the largest number of a shard's working voters that a leader could reach,
// counting the leader itself, if the given node were stopped.
func (s *Status) leftWithout(shard *ShardStatus, stopped record.NodeID) (most int) {
	left := slices.DeleteFunc(s.working(shard), func(v record.NodeID) bool { return v == stopped })
	for _, leader := range left {
		reached := 0
		for _, v := range left {
			if !slices.Contains(s.node(leader).misses, v) && !slices.Contains(s.node(v).misses, leader) {
				reached++
			}
		}
		most = max(most, reached)
	}
	return most
}

// causes returns a message suffix that starts with a colon, lists the unhealthy nodes, and
// gives advice for diverged nodes.
func (s *Status) causes() string {
	var troubled []string
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Gateway { // no majority depends on it
			continue
		}
		if !n.State.counts() {
			troubled = append(troubled, fmt.Sprintf("node %d %s", n.ID, troubles[n.State]))
		} else if lag := s.Lag(n.ID); lag != "" {
			troubled = append(troubled, lag)
		}
		if slices.ContainsFunc(s.Shards, func(shard ShardStatus) bool { return slices.Contains(shard.Unreadable, n.ID) }) {
			troubled = append(troubled, fmt.Sprintf("node %d cannot read some of its records", n.ID))
		}
		for _, other := range n.misses {
			troubled = append(troubled, fmt.Sprintf("node %d does not reach node %d", n.ID, other))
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
