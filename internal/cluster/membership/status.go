package membership

import (
	"slices"
	"sort"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Status is the cluster as this node knows it.
type Status struct {
	// Nodes and Shards are ordered by id.
	Nodes  []NodeStatus
	Shards []ShardStatus
	// Alone is true for a standalone node: no cluster has been founded.
	Alone bool
	// Outsiders are the running nodes of another cluster with the same id, which 'cluster
	// recover' has split off.
	Outsiders []transport.Outsider
	// Moves are the moves under way and those that are due, by shard. Settled means that the
	// planner has nothing to do that it can do: all Moves, if there are any, are blocked.
	Moves   []Move
	Settled bool
	// spread means that there are more than three nodes with data.
	spread bool
	// poorLink means that this node's own link is at fault, so the nodes that it misses may be well.
	poorLink bool
	// lastNode is the highest id that a node has had.
	lastNode record.NodeID
	// upgradeWaits is the result of Manager.upgradeWaitsFor.
	upgradeWaits string
}

// NodeStatus is the status of one node.
type NodeStatus struct {
	*member.Node
	State   State
	Version string
	Stalled int64 // ms
	// Verdict is the verdict on its fitness. Of a node that cannot be reached, it has only the reasons
	// that make a node come and go.
	Verdict fitness.Verdict
	// WriteTime is the typical time of a write to its disk, 0 if unknown.
	WriteTime time.Duration
	// Leads is the number of groups that the node leads. Keeps is the number of groups of which
	// it has a replica.
	Leads, Keeps int
	// DiskUsed is the bytes of its replicas, and DiskTotal that plus its usable disk space, or 0 if unknown.
	DiskUsed, DiskTotal uint64
	// Silent is how long no node has heard from it, as far as this process has seen.
	Silent time.Duration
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
	Unsteady    State = "unsteady"
	Unreachable State = "unreachable"
	Diverged    State = "diverged"
)

// troubles maps each state in which a node does not count toward a majority to its description.
var troubles = map[State]string{
	Starting: "is starting", DiskFull: "has a full disk", SlowDisk: "has a slow disk", Unreachable: "cannot be reached",
	Unsteady: "has an unsteady link to the other nodes", Diverged: "has stopped because its data differs from the majority's",
}

// counts reports whether a node in this state can acknowledge entries.
func (s State) counts() bool { return troubles[s] == "" }

// state returns the state of the report's node. r is nil if there is no recent report.
func (r *report) state() State {
	switch {
	case r == nil:
		return Unreachable
	case r.Verdict.Has(fitness.FullDisk):
		return DiskFull
	case r.Verdict.Has(fitness.StalledDisk):
		return SlowDisk
	case r.Verdict.Has(fitness.Starting):
		return Starting
	case r.Verdict.Has(fitness.Flapping|fitness.NoMajority) && len(r.Reaches) > 0: // a node that hears nobody may be the last one
		return Unsteady
	case r.Verdict.Has(fitness.Damaged):
		return Damaged
	case r.Verdict.Has(fitness.Draining):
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
	// Preferred is the voter that should lead; 0 for the metadata group, which has none.
	Preferred record.NodeID
	// Bytes is the size of the leader's replica, 0 if unknown.
	Bytes uint64
	// Load is known for a data shard of a cluster. Busiest is in descending order.
	Load    member.Load
	Busiest []PartitionLoad
	// Unavailable means that this node reaches no majority of the voters.
	Unavailable bool
	// move is the move under way. creating is set until a new shard's first placement is reached.
	move     member.Move
	creating bool
	// ledLately is set if the shard had a leader within handOverTime, and
	// createdLately if it is that new: its followers may not have been reported as in sync yet.
	ledLately, createdLately bool
	// keeper is the node that has yet to carry out the shard's recovery, or 0.
	keeper record.NodeID
	// starved means that this node's replica is starved of disk space. bypassed is this node's id if its clients
	// use the leader's replica, and otherwise 0.
	starved  bool
	bypassed record.NodeID
}

func newShardStatus(id record.ShardID, leader record.NodeID, r *replicas) ShardStatus {
	return ShardStatus{
		ID:       id,
		Leader:   leader,
		Voters:   slices.Sorted(slices.Values(r.Voters)),
		Learners: slices.Sorted(slices.Values(r.Learners)),
		Joint:    r.Joint,
	}
}

// Status returns the cluster as this node knows it.
func (m *Manager) Status() Status {
	members := m.members()
	s := m.status(members)
	m.addMoves(&s, members)
	m.describeLoads(&s)
	return s
}

// status is Status without the planner's part. Its time is linear in the nodes and the shards.
func (m *Manager) status(members *member.Snapshot) Status {
	s := Status{Alone: !members.Founded(), spread: members.Size() > member.Replicas, upgradeWaits: m.upgradeWaitsFor(members)}
	s.poorLink = m.Fitness().Has(fitness.Flapping | fitness.PoorLink)
	nodes, leaders := members.Nodes(), m.reports.leaders()
	s.Nodes, s.lastNode = make([]NodeStatus, len(nodes)), members.LastNode()
	for i, n := range nodes {
		s.Nodes[i].Node = n
	}
	for _, id := range m.groups() {
		if !fault.On(fault.RemoteIsEmpty) || m.host.Group(id) != nil {
			s.Shards = append(s.Shards, m.shardStatus(members, id, leaders[id], s.spread))
		}
	}
	for i := range s.Nodes {
		m.describeNode(&s, &s.Nodes[i])
	}
	for i := range s.Shards {
		s.countShard(&s.Shards[i])
	}
	m.addDivergence(&s)
	return s
}

// shardStatus describes a shard. Only a voter's replica notices that its leader is gone, so other
// nodes go by the leader's report, as does a replica that is too new to know its group's members. Without a report
// the shard has its placement and no leader.
func (m *Manager) shardStatus(members *member.Snapshot, id record.ShardID, l leader, spread bool) (shard ShardStatus) {
	p, self := members.Placement(id), m.broker.NodeID()
	var now replica.Status
	if g := m.host.Group(id); g != nil {
		now = g.Status()
	}
	switch {
	case now.Member && (!spread && !members.IsGateway(self) || slices.Contains(p.Voters, self) && !m.broker.Remote(id)):
		shard = newShardStatus(id, now.Leader, &replicas{now.Term, now.Voters, now.Learners, now.Joint})
	case l.Term > 0:
		shard = newShardStatus(id, l.node, &l.replicas)
	default:
		shard = newShardStatus(id, 0, &replicas{Voters: p.Voters, Learners: p.Learners})
	}
	if !members.Founded() {
		return shard
	}
	shard.starved = m.starved(id)
	if shard.starved || m.broker.Remote(id) {
		shard.bypassed = self
	}
	shard.Bytes, shard.move, shard.creating = l.Bytes, p.Move, p.Initial && !p.Done()
	shard.ledLately = shard.Leader != 0 || m.reports.ledLately(id)
	if at := atomicptr.Load(&m.creatingAt); at != nil && p.Initial {
		shard.createdLately = m.env.since(*at) < handOverTime
	}
	if len(p.Voters) == 1 && members.Recovering(id, p.Voters[0]) {
		shard.keeper = p.Voters[0]
	}
	if id != record.MetadataShard {
		shard.Preferred = p.Preferred(id)
	}
	if l.node == shard.Leader {
		shard.Behind = l.Behind
	}
	// A node that copies a shard serves that shard's clients through the leader meanwhile.
	shard.Lagging = slices.DeleteFunc(m.reports.lagging(&shard), func(n record.NodeID) bool {
		return spread && id != record.MetadataShard && !slices.Contains(shard.Voters, n)
	})
	return shard
}

// noteCreation records the time if a shard is being created.
func (m *Manager) noteCreation(members *member.Snapshot) {
	creating := func(id record.ShardID) bool { return members.Placement(id).Initial && !members.Placement(id).Done() }
	if members.Size() > member.Replicas && slices.ContainsFunc(m.broker.Shards(), creating) {
		atomicptr.Store(&m.creatingAt, new(m.env.Now()))
	}
}

// describeNode fills in what a node has reported.
func (m *Manager) describeNode(s *Status, n *NodeStatus) {
	r := m.reports.get(n.ID)
	n.State = r.state()
	n.Silent, _ = m.watch.of(n.ID, m.env.Now())
	if r == nil {
		n.Verdict = m.reports.lastVerdict(n.ID).Unreliable()
		return
	}
	n.Version, n.Stalled, n.DiskUsed, n.DiskTotal = r.Version, r.Stalled, r.DiskUsed, r.DiskTotal
	n.WriteTime, n.Verdict = r.WriteTime, r.Verdict
	if n.ID == m.broker.NodeID() {
		n.Verdict = m.Fitness() // also the reasons that the feature level keeps out of the report
	}
	if len(r.UnreadableGroups) > 0 {
		s.addUnreadable(n.ID, r.UnreadableGroups)
	}
	if !r.Verdict.Has(fitness.PartialCut) {
		return
	}
	for i := range s.Nodes {
		if other := s.Nodes[i].ID; other != n.ID && !r.reaches(other) && m.reports.get(other) != nil {
			n.misses = append(n.misses, other)
		}
	}
}

// countShard adds a shard to the figures of its nodes, and notes whether it has a majority.
func (s *Status) countShard(shard *ShardStatus) {
	for _, id := range slices.Concat(shard.Voters, shard.Learners) {
		n := s.node(id)
		if n == nil {
			continue
		}
		n.Keeps++
		if id == shard.Leader {
			n.Leads++
		}
		if n.State.counts() && !shard.creating && !shard.createdLately && slices.Contains(shard.Lagging, id) {
			n.State = Behind
		}
	}
	shard.Unavailable = !s.Alone && s.living(shard) <= len(shard.Voters)/2
}

// living counts the voters of a shard that can be reached.
func (s *Status) living(shard *ShardStatus) (count int) {
	for _, v := range shard.Voters {
		if n := s.node(v); n != nil && n.Reachable() {
			count++
		}
	}
	return count
}

// addUnreadable records the shards in which a node cannot read some records.
func (s *Status) addUnreadable(id record.NodeID, groups []record.ShardID) {
	for i := range s.Shards {
		if shard := &s.Shards[i]; slices.Contains(groups, shard.ID) {
			shard.Unreadable = append(shard.Unreadable, id)
		}
	}
}

// node returns a member's status, nil if there is no such member.
func (s *Status) node(id record.NodeID) *NodeStatus {
	if i := sort.Search(len(s.Nodes), func(i int) bool { return s.Nodes[i].ID >= id }); i < len(s.Nodes) && s.Nodes[i].ID == id {
		return &s.Nodes[i]
	}
	return nil
}
