package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Facts are the inputs of Plan that are not in the log.
type Facts struct {
	// Shards are all groups, ascending, so the metadata group is the first.
	Shards []record.ShardID
	// Holds reports whether a node that keeps a copy of a shard has caught up, as
	// the shard's leader sees it.
	Holds func(record.ShardID, record.NodeID) bool
	// Nodes and Groups describe nodes and groups. A missing entry means healthy and empty.
	Nodes  map[record.NodeID]NodeFacts
	Groups map[record.ShardID]GroupFacts
	// RepairAfter is how many ms a node may be silent or full before its replicas are replaced.
	RepairAfter int64
	// Balance allows moves for disk space and balance, changes of preferred leaders, and new shards.
	Balance bool
	// Topics has the partitions per shard of the topics that are to be spread over the nodes.
	Topics []map[record.ShardID]int
	// LeastLoad is the mean load of a shard, in bytes per second, below which load weighs less. If it is 0,
	// bytes and load are ignored.
	LeastLoad uint64
}

// NodeFacts is what the planner knows about a node.
type NodeFacts struct {
	// Silent is for how many ms no node has heard from this one, 0 if it is alive.
	Silent int64
	// Full is for how many ms its disk has been too full to follow the leaders, 0 if it has room.
	Full int64
	// Unfit means that the node is alive but should get no replica now, for example while it stops.
	Unfit bool
	// Used is the bytes of its replicas, and Total that plus its free disk space; both are 0 if unknown.
	// Freeing means that the node has given up a replica lately, whose space may not be free yet.
	Used, Total uint64
	Freeing     bool
}

// GroupFacts is what the planner knows about a group.
type GroupFacts struct {
	Leaderless bool
	// Bytes is the size of the leader's replica.
	Bytes uint64
	Load  Load
	// LeaderRests and ReplicaRests forbid steps that only measurements justify, because there was one lately.
	LeaderRests, ReplicaRests bool
}

// Load is a moving average of a data shard's work.
type Load struct {
	// Known means that there is a measurement, and Complete that it covers the whole length of the average.
	Known, Complete bool
	// Written and Read are bytes per second, and Commands is commands per second.
	Written, Read uint64
	Commands      float64
}

// Plan is the next steps towards the desired placement.
type Plan struct {
	// Commands are to be logged in order. The planner may stop after any of them.
	Commands []Command
	// Waiting lists the moves that are due but cannot begin, at most one for each shard.
	Waiting []Waiting
}

// Waiting is a move that cannot begin.
type Waiting struct {
	Shard   record.ShardID
	From    record.NodeID
	Reason  Reason
	Blocked Obstacle
}

// Obstacle says why a move cannot begin.
type Obstacle string

// The obstacles to a move.
const (
	NoNode     Obstacle = "no other node can take the replica; add a node"
	NoRack     Obstacle = "the shard would span fewer racks; add a node in another rack than those of its other replicas"
	NoRoom     Obstacle = "no suitable node has enough free disk space; add a node or enlarge the disks"
	NoneFit    Obstacle = "the nodes that could take the replica are down or unhealthy"
	NotItsTurn Obstacle = "it waits for an earlier move"
	NoLeader   Obstacle = "the shard has no leader; start its nodes, or see 'polylog cluster recover --help' if they are permanently lost"
	NoMajority Obstacle = "the shard has no leader, and most of its nodes are retired; see 'polylog cluster recover --help'"
	ManySilent Obstacle = "more than a third of the nodes with replicas are silent; start them, or retire those that are lost"
)

// Plan returns the next steps towards the desired placement, and none once that is reached. Its
// priorities are:
//
//  1. Replace the replicas of nodes that have a successor, or were silent or full for Facts.RepairAfter.
//  2. Spread each shard over as many racks as possible.
//  3. Empty the retiring nodes.
//  4. Relieve full disks, add shards, and even out replicas and leaders by the cost in cost.go.
//
// A shard has one move at a time, and a node is the target of one, except that a successor copies
// all shards of its predecessor at once. No move lowers the number of racks that a shard spans,
// unless the operator's choice of a successor, or the permanent loss of a rack, leaves no other way.
func (s *Snapshot) Plan(f Facts) Plan {
	if !s.Founded() {
		return Plan{}
	}
	p := newPlanner(s, &f)
	p.grow()
	p.admitLearners()
	for _, g := range p.groups {
		p.advance(g)
	}
	p.evacuate(ForReplace)
	p.evacuate(ForRepair)
	p.evacuateFull()
	p.spreadOverRacks()
	p.evacuate(ForRetire)
	p.enlargeMetadata()
	if f.Balance {
		p.balance()
	}
	if len(p.out.Commands) == 0 {
		p.retireFree()
	}
	return p.out
}

// planner holds one call of Plan.
type planner struct {
	s *Snapshot
	f *Facts
	// nodes are the nodes with data, by id. groups begins with the metadata group.
	nodes  []*host
	byID   map[record.NodeID]*host
	groups []*group
	// sets is the number of sets of data shards: the first shards, and those of each AddShards.
	sets int
	// manySilent means that more than a third of the nodes with replicas are silent. The cause is
	// then more likely the network than the nodes, and the others may lack the room.
	manySilent bool
	out        Plan
}

// host is a node with data, as the planner sees it.
type host struct {
	*Node
	NodeFacts
	// rack numbers the racks. A node without a rack has a number of its own.
	rack int
	// leaves is why the node must give up its replicas, 0 if it stays. successor is the newest
	// node that replaces it, or nil.
	leaves    Reason
	successor *host
	// replicas sums the node's data shards as they will be after the moves under way.
	replicas tally
	// entering and exiting are set while the node is the target or the source of a move.
	entering, exiting bool
}

// group is a shard, as the planner sees it.
type group struct {
	id record.ShardID
	*Placement
	GroupFacts
	set int // its index among the sets
	// replica and lead are the weights of one replica and of the leadership.
	replica, lead weight
	// planned is set once the plan has a command for the group, and waits once it has a Waiting.
	planned, waits bool
}

func (g *group) isData() bool { return g.id != record.MetadataShard }

func newPlanner(s *Snapshot, f *Facts) *planner {
	p := &planner{s: s, f: f, byID: map[record.NodeID]*host{}}
	racks, newest := map[string]int{}, map[record.NodeID]*host{}
	for i, n := range s.DataNodes() {
		h := &host{Node: n, NodeFacts: f.Nodes[n.ID], rack: i}
		if rack, ok := racks[n.Rack]; ok && n.Rack != "" {
			h.rack = rack
		}
		racks[n.Rack], newest[s.origin(n.ID)], p.byID[n.ID], p.nodes = h.rack, h, h, append(p.nodes, h)
	}
	for id, n := range s.nodes {
		if n.Retired { // the recovery of a shard retires nodes that other placements still have
			p.byID[id] = &host{Node: n, NodeFacts: NodeFacts{Silent: retireAfter}, rack: -int(id), leaves: ForRepair}
		}
	}
	sets := map[record.ShardID]int{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(append(s.Shards(), f.Shards...)))) {
		g := &group{id: id, Placement: s.Placement(id), GroupFacts: f.Groups[id]}
		if _, ok := sets[g.Set]; !ok {
			sets[g.Set] = len(sets)
		}
		g.set, p.groups = sets[g.Set], append(p.groups, g)
	}
	p.sets = len(sets)
	p.weigh()
	for _, g := range p.groups {
		p.count(g)
	}
	holders, silent := 0, 0
	for _, h := range p.nodes {
		if h.replicas.total > 0 || h.exiting {
			holders++
			if h.Silent > 0 {
				silent++
			}
		}
	}
	p.manySilent = 3*silent > holders
	for _, h := range p.nodes {
		switch last := newest[s.origin(h.ID)]; {
		case last != h:
			h.leaves, h.successor = ForReplace, last
		case p.lost(h) && !(h.Retiring && p.manySilent):
			h.leaves = ForRepair
		case h.Retiring:
			h.leaves = ForRetire
		}
	}
	return p
}

// count adds a data shard's replicas to its nodes' counts.
func (p *planner) count(g *group) {
	if !g.isData() {
		return
	}
	for _, n := range slices.Concat(g.Voters, g.Learners) {
		if n != g.Move.From {
			p.byID[n].replicas.add(&g.replica, 1)
		}
	}
	if from := p.byID[g.Move.From]; from != nil {
		from.exiting = true
	}
	if g.Copying() && !g.Leaderless { // a copy without a source must not hold up others
		p.byID[g.Move.To].entering = true
	}
}

// lost reports whether a node has been silent for so long that its replicas are to be replaced.
func (p *planner) lost(h *host) bool { return h.Silent > 0 && h.Silent >= p.f.RepairAfter }

// gone reports whether a node has been silent for too long to wait for it as the target of a move.
func (p *planner) gone(id record.NodeID) bool {
	h := p.byID[id]
	return h.Silent >= newcomerTime || p.lost(h) || h.Silent > 0 && h.leaves != 0
}

func (p *planner) silent(id record.NodeID) bool { return p.byID[id].Silent > 0 }

// put plans a group's next placement. In the metadata group, all other nodes are learners.
func (p *planner) put(g *group, voters, learners []record.NodeID, leader record.NodeID, m Move) {
	if !g.isData() {
		learners = p.nonVoters(voters)
	}
	if !slices.Contains(voters, m.To) && !slices.Contains(learners, m.To) {
		m = Move{}
	}
	if !slices.Contains(voters, leader) {
		leader = 0
	}
	g.planned = true
	p.out.Commands = append(p.out.Commands, &Place{
		Shard:    g.id,
		After:    g.Revision,
		Voters:   voters,
		Learners: learners,
		Leader:   leader,
		Move:     m,
	})
}

// nonVoters returns all nodes, gateways too, except the given ones.
func (p *planner) nonVoters(voters []record.NodeID) (ids []record.NodeID) {
	for _, n := range p.s.Nodes() {
		if !slices.Contains(voters, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// wait records why a move that is due cannot begin.
func (p *planner) wait(g *group, from record.NodeID, why Reason, o Obstacle) {
	if !g.waits {
		g.waits, p.out.Waiting = true, append(p.out.Waiting, Waiting{g.id, from, why, o})
	}
}

// admitLearners gives new nodes their replica of the metadata group, without which they can do
// nothing. So it does not wait for Placed, and comes first.
func (p *planner) admitLearners() {
	if g := p.groups[0]; !g.planned && !slices.Equal(g.Learners, p.nonVoters(g.Voters)) {
		p.put(g, g.Voters, nil, g.Leader, g.Move)
		last := len(p.out.Commands) - 1
		p.out.Commands = slices.Concat(p.out.Commands[last:], p.out.Commands[:last])
	}
}

// retireFree retires the nodes that are emptied and not wanted any more. A retiring successor waits
// for the node that it replaces, which would otherwise count as a member in good standing again.
func (p *planner) retireFree() {
	for _, n := range p.s.Nodes() {
		h := p.byID[n.ID]
		unwanted := h != nil && h.successor != nil || p.f.Nodes[n.ID].Silent >= max(retireAfter, p.f.RepairAfter) && !p.manySilent
		retiring := n.Retiring && !slices.ContainsFunc(p.nodes, func(o *host) bool { return h != nil && o.successor == h })
		if (unwanted || retiring) && p.s.free(n.ID) {
			p.out.Commands = append(p.out.Commands, &Retire{Node: n.ID, IfRetiring: !unwanted})
			return // it changes the metadata group, so the next one waits for Placed
		}
	}
}
