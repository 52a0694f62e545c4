package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file begins, continues and gives up moves, and holds the first three priorities of Plan.

// begin plans the first step of a move: its target becomes a learner.
func (p *planner) begin(g *group, from record.NodeID, to *host, why Reason) {
	p.put(g, g.Voters, []record.NodeID{to.ID}, g.Leader, Move{from, to.ID, why})
	if source := p.byID[from]; g.isData() {
		source.replicas.add(&g.replica, -1)
		to.replicas.add(&g.replica, 1)
		source.exiting, to.entering = true, true
		to.Used += g.Bytes
	}
}

// advance continues or gives up the change that a group has under way.
func (p *planner) advance(g *group) {
	m := g.Move
	switch {
	case g.planned:
	case !g.Copying():
		p.revert(g)
	case p.obsolete(g):
		p.put(g, g.Voters, nil, g.Leader, Move{})
	case p.f.Holds(g.id, m.To) || fault.On(fault.VoteBeforeCopy):
		leader := g.Preferred(g.id)
		if leader == m.From {
			leader = m.To
		}
		p.put(g, with(without(g.Voters, m.From), m.To), nil, leader, m)
	}
}

// obsolete reports whether a move whose target is still copying should be given up.
func (p *planner) obsolete(g *group) bool {
	from, to := p.byID[g.Move.From], p.byID[g.Move.To]
	switch why := g.Move.Reason; {
	case to.leaves != 0:
		return true
	case why == ForReplace && to == from.successor:
		return false
	case why == ForRepair && from.Silent == 0 && from.leaves == 0, why == ForRetire && from.leaves == 0:
		return true // the node is back, or stays
	}
	q := p.replacing(g, from.ID, urgentBelow) // a node may restart in another rack
	return p.gone(to.ID) || p.judge(&q, to) == NoRack || g.isData() && !to.fits(0, (urgentBelow+100)/2)
}

// newcomers returns the voters that the Raft group may not have promoted yet.
func (g *group) newcomers() []record.NodeID { return without(g.Voters, g.settledVoters...) }

// revert returns to the last voters that were Placed if a new voter has died before the Raft group
// reached the placement, and the voters that it was to replace are alive.
func (p *planner) revert(g *group) {
	if g.Done() || len(g.settledVoters) < Replicas || !slices.ContainsFunc(g.newcomers(), p.gone) {
		return
	}
	if !slices.ContainsFunc(without(g.settledVoters, g.Voters...), p.silent) {
		p.put(g, g.settledVoters, nil, g.Leader, Move{})
	}
}

// LeaderlessObstacle returns the obstacle to the moves of a group without a leader: NoMajority if starting its
// nodes cannot help, and otherwise NoLeader.
func (s *Snapshot) LeaderlessObstacle(id record.ShardID) Obstacle {
	voters, retired := s.Placement(id).Voters, 0
	for _, v := range voters {
		if n := s.Node(v); n != nil && n.Retired {
			retired++
		}
	}
	if retired > 0 && 2*retired >= len(voters) {
		return NoMajority
	}
	return NoLeader
}

// hindered returns why no move of a group's voter can begin now, "" if one can. A move waits for
// the Placed of the one before, unless that may never come because a voter is silent.
func (p *planner) hindered(g *group, from record.NodeID) Obstacle {
	switch {
	case g.Leaderless:
		return p.s.LeaderlessObstacle(g.id)
	case g.planned || g.Copying() || len(g.Voters) < Replicas:
		return NotItsTurn
	case g.Done():
		return ""
	}
	if newcomers := g.newcomers(); p.silent(from) && (len(newcomers) == 0 || slices.ContainsFunc(newcomers, p.silent)) {
		return ""
	}
	return NotItsTurn
}

// evacuate moves the replicas of the nodes that leave for the given reason.
func (p *planner) evacuate(why Reason) {
	for _, g := range p.groups {
		for _, v := range g.Voters {
			if from := p.byID[v]; from.leaves == why && v != g.Move.From {
				if o := p.moveAway(g, from); o != "" {
					p.wait(g, v, why, o)
				}
			}
		}
	}
}

// moveAway begins to move a replica from a node that leaves, or returns why it cannot.
func (p *planner) moveAway(g *group, from *host) Obstacle {
	if o := p.hindered(g, from.ID); o != "" {
		return o
	}
	if from.leaves == ForRepair && p.manySilent && !from.Retired {
		if p.staying() < Replicas { // retiring the lost nodes would be refused
			return NoNode
		}
		return ManySilent
	}
	q := p.replacing(g, from.ID, urgentBelow)
	to, o := p.find(&q)
	noOther := to == nil && (o == NoNode || o == NoRack)
	if next := from.successor; next != nil {
		if own := p.judge(&q, next); own != NoNode && (own != NoRack || noOther) {
			to = next
		}
	}
	switch {
	case to != nil:
		p.begin(g, from.ID, to, from.leaves)
	case !noOther && !from.Retired || !p.reduceMetadata(g, from.ID): // a retired voter waits for no substitute
		return o
	}
	return ""
}

// staying counts the nodes that keep their replicas.
func (p *planner) staying() (count int) {
	for _, h := range p.nodes {
		if h.leaves == 0 {
			count++
		}
	}
	return count
}

// spreadOverRacks begins the moves after which a group's voters are spread better.
func (p *planner) spreadOverRacks() {
	for _, g := range p.groups {
		now := p.spreadOf(g.Voters, nil)
		if now.largest == 1 || g.Move.To != 0 || fault.On(fault.SameRack) {
			continue
		}
		// A node that leaves anyway, or else the fullest one, gives up its replica.
		for _, from := range p.bySurplus(g) {
			q := p.replacing(g, from.ID, urgentBelow)
			q.least.largest--
			to, o := p.find(&q)
			if to != nil {
				o = p.hindered(g, from.ID)
				if o == "" {
					p.begin(g, from.ID, to, ForRacks)
					break
				}
			}
			if o != NoNode && o != NoRack && !g.planned {
				p.wait(g, from.ID, ForRacks, o)
			}
		}
	}
}

// bySurplus returns a group's voters: first those that leave, then those that are the most crowded.
func (p *planner) bySurplus(g *group) (voters []*host) {
	for _, v := range g.Voters {
		voters = append(voters, p.byID[v])
	}
	slices.SortStableFunc(voters, func(a, b *host) int {
		if (a.leaves == 0) != (b.leaves == 0) {
			return int(b.leaves) - int(a.leaves)
		}
		return b.replicas.compare(&a.replicas, &g.replica)
	})
	return voters
}
