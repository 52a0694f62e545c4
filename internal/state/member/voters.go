package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file changes the number of a group's voters: from one to three, and for the metadata group
// between three and five.

// grow gives each group with a single voter two learners, and promotes them together once both
// have caught up: two voters would lose their quorum if either failed. In a new cluster they must
// have caught up in all groups, because until then losing them does no harm.
func (p *planner) grow() {
	promoted, all := map[*group][]record.NodeID{}, true
	for _, g := range p.groups {
		if len(g.Voters) >= Replicas {
			continue
		}
		var voters []record.NodeID
		if g.isData() {
			voters = p.accompany(g)
		} else {
			voters = p.extend(g, g.Voters, Replicas)
		}
		if len(voters) == Replicas && p.allHold(g, voters) {
			promoted[g] = voters
		} else {
			all = false
		}
	}
	if !all && !slices.ContainsFunc(p.groups, func(g *group) bool { return len(g.Voters) >= Replicas }) {
		return
	}
	for _, g := range p.groups {
		if voters := promoted[g]; voters != nil {
			p.put(g, voters, nil, 0, Move{})
		}
	}
}

// accompany chooses the learners of a data shard with one voter. It returns the voter and the
// learners, or nil if it has planned to change them.
func (p *planner) accompany(g *group) []record.NodeID {
	members := slices.Clone(g.Voters)
	keep := func(wanted func(*host) bool) {
		for _, n := range g.Learners {
			if h := p.byID[n]; len(members) < Replicas && h.successor == nil && !h.Retiring && !h.Retired && wanted(h) {
				members = with(members, n)
			}
		}
	}
	keep(func(h *host) bool { return !p.gone(h.ID) })
	members = p.extend(g, members, Replicas)
	keep(func(*host) bool { return true }) // without a substitute, a silent learner stays
	learners := without(members, g.Voters...)
	if slices.Equal(learners, g.Learners) {
		return members
	}
	for _, n := range without(learners, g.Learners...) {
		p.byID[n].replicas.add(&g.replica, 1)
	}
	p.put(g, g.Voters, learners, 0, Move{})
	return nil
}

// extend returns the given members of a group with the best further nodes, up to a size.
func (p *planner) extend(g *group, members []record.NodeID, size int) []record.NodeID {
	for len(members) < size {
		// A shard is better off with a second copy on a nearly full disk than with none.
		h, _ := p.find(&search{g: g, beside: members, percent: 100, atOnce: true})
		if h == nil {
			break
		}
		members = with(members, h.ID)
	}
	return members
}

// allHold reports whether the new ones among a group's future voters are learners that have
// caught up.
func (p *planner) allHold(g *group, voters []record.NodeID) bool {
	return !slices.ContainsFunc(without(voters, g.Voters...), func(n record.NodeID) bool {
		return !slices.Contains(g.Learners, n) || !p.f.Holds(g.id, n) && !fault.On(fault.VoteBeforeCopy)
	})
}

// enlargeMetadata gives the metadata group five voters if there are enough nodes, unless the group
// would then no longer survive the loss of a rack.
func (p *planner) enlargeMetadata() {
	g := p.groups[0]
	if g.planned || g.waits || !g.Done() || g.Move.To != 0 || len(g.Voters) != Replicas || slices.ContainsFunc(g.Voters, p.silent) {
		return
	}
	voters := p.extend(g, g.Voters, MaxVoters)
	if len(voters) < MaxVoters || !p.allHold(g, voters) {
		return
	}
	if p.spreadOf(voters, nil).largest <= MaxVoters/2 || p.spreadOf(g.Voters, nil).largest > Replicas/2 {
		p.put(g, voters, nil, 0, Move{})
	}
}

// reduceMetadata takes a metadata group with five voters, of which one must leave and has no
// substitute, back to three. It reports whether it has planned that.
func (p *planner) reduceMetadata(g *group, from record.NodeID) bool {
	if len(g.Voters) != MaxVoters {
		return false
	}
	var best []record.NodeID
	counted := slices.DeleteFunc(slices.Clone(g.Voters), p.rackGivenUp)
	rest, racks, fewest := without(g.Voters, from), min(p.spreadOf(counted, nil).racks, Replicas), MaxVoters
	for _, other := range slices.Backward(rest) {
		voters, leaving := without(rest, other), 0
		for _, v := range voters {
			if p.byID[v].leaves != 0 {
				leaving++
			}
		}
		if leaving < fewest && p.spreadOf(voters, nil).racks >= racks && !slices.ContainsFunc(voters, p.silent) {
			best, fewest = voters, leaving
		}
	}
	if best != nil {
		p.put(g, best, nil, 0, Move{})
	}
	return best != nil
}
