package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file holds the last priority of Plan. Each set of shards is evened out by itself: the first
// shards hold the old topics, and new nodes would otherwise get only empty shards.

func (p *planner) balance() {
	data := p.groups[1:]
	if len(data) == 0 || slices.ContainsFunc(data, func(g *group) bool { return len(g.Voters) < Replicas }) {
		return
	}
	p.relieveDisks()
	// A node that restarts must not set off moves, and more urgent moves change the counts.
	absent := slices.ContainsFunc(p.nodes, func(h *host) bool { return h.replicas.total > 0 && h.Silent > 0 && h.leaves == 0 })
	urgent := slices.ContainsFunc(data, func(g *group) bool {
		return g.planned && g.Move.To == 0 || g.Move.To != 0 && g.Move.Reason != ForBalance
	})
	if absent || urgent || p.addShards() {
		return
	}
	for _, to := range p.nodes {
		if to.leaves == 0 && to.fit() && !to.entering {
			p.fill(to)
		}
	}
	if !slices.ContainsFunc(data, func(g *group) bool {
		return g.planned || g.Move.To != 0 || !g.Done() || slices.ContainsFunc(g.Voters, p.silent)
	}) {
		p.evenLeaders()
	}
}

// relieveDisks moves the largest shard that fits elsewhere from each disk that is too full.
func (p *planner) relieveDisks() {
	for _, from := range p.nodes {
		if !from.fits(0, relieveAbove) && from.leaves == 0 && !from.exiting && !from.Freeing {
			p.relieve(from, 1)
		}
	}
}

// fill begins the move to a node that does the most for even counts, if there is one.
func (p *planner) fill(to *host) {
	type choice struct {
		g    *group
		from *host
		gain int
	}
	var best, tooLarge choice
	for _, g := range p.groups[1:] {
		for _, v := range g.Voters {
			from := p.byID[v]
			if !from.replicas.exceeds(&to.replicas, g.set) {
				continue
			}
			gain := (from.replicas.in(g.set)-to.replicas.in(g.set))*2*maxShards + from.replicas.total - to.replicas.total
			if gain <= best.gain || p.hindered(g, v) != "" || slices.ContainsFunc(g.Voters, p.silent) {
				continue
			}
			q := p.replacing(g, v, balanceBelow)
			if o := p.judge(&q, to); o == "" {
				best = choice{g, from, gain}
			} else if o == NoRoom {
				tooLarge = choice{g, from, gain}
			}
		}
	}
	if best.g != nil {
		p.begin(best.g, best.from.ID, to, ForBalance)
	} else if tooLarge.g != nil {
		p.wait(tooLarge.g, tooLarge.from.ID, ForBalance, NoRoom)
	}
}

// addShards doubles the data shards of a cluster of more than three nodes that has too few for
// them. It reports whether it has planned that.
func (p *planner) addShards() bool {
	nodes, shards := 0, len(p.groups)-1
	for _, h := range p.nodes {
		if h.leaves == 0 && h.fit() && h.fits(0, urgentBelow) {
			nodes++
		}
	}
	if nodes <= Replicas || shards >= shardsPerNode*nodes || 2*shards > maxShards {
		return false
	}
	if slices.ContainsFunc(p.groups, func(g *group) bool { return g.Initial && !g.Done() }) {
		return false // the last set is still being created
	}
	cmd, leads := &AddShards{}, map[record.NodeID]int{}
	for i := range shards {
		g := &group{id: p.groups[shards].id + record.ShardID(i+1), set: p.sets}
		voters := p.extend(g, nil, Replicas)
		for _, v := range voters {
			p.byID[v].replicas.add(g.set, 1)
		}
		leader := slices.MinFunc(voters, func(a, b record.NodeID) int { return leads[a] - leads[b] })
		leads[leader]++
		cmd.Places = append(cmd.Places, Place{Shard: g.id, Voters: voters, Leader: leader})
	}
	p.out.Commands = append(p.out.Commands, cmd)
	return true
}

// leaders is the preferred leaders of the data shards, while evenLeaders changes them.
type leaders struct {
	of    map[*group]record.NodeID
	led   map[record.NodeID][]*group
	count map[record.NodeID]*tally
}

func (l *leaders) set(g *group, n record.NodeID) {
	if old := l.of[g]; old != 0 {
		l.count[old].add(g.set, -1)
		l.led[old] = slices.DeleteFunc(l.led[old], func(other *group) bool { return other == g })
	}
	l.of[g], l.led[n] = n, append(l.led[n], g)
	l.count[n].add(g.set, 1)
}

// evenLeaders changes preferred leaders until their counts are as even as the placements allow.
func (p *planner) evenLeaders() {
	l := &leaders{map[*group]record.NodeID{}, map[record.NodeID][]*group{}, map[record.NodeID]*tally{}}
	for _, h := range p.nodes {
		l.count[h.ID] = &tally{}
	}
	for _, g := range p.groups[1:] {
		l.set(g, g.Preferred(g.id))
	}
	// Each round passes on at least one leadership, so the bound is reached only by a planted bug.
	for round, changed := 0, true; changed && round < len(p.groups); round++ {
		changed = false
		for set := range p.sets {
			least := slices.MinFunc(p.nodes, func(a, b *host) int { return l.count[a.ID].compare(l.count[b.ID], set) })
			for _, h := range p.nodes {
				changed = l.count[h.ID].exceeds(l.count[least.ID], set) && l.passOn(h.ID, set) || changed
			}
		}
	}
	for _, g := range p.groups[1:] {
		if l.of[g] != g.Preferred(g.id) {
			p.put(g, g.Voters, g.Learners, l.of[g], Move{})
		}
	}
}

// passOn looks for a chain of shards in a set along which a node can pass one leadership to a node
// that has fewer: each node in between gains one and loses one. It reports whether it found one.
func (l *leaders) passOn(from record.NodeID, set int) bool {
	gains := map[record.NodeID]*group{from: nil}
	for queue := []record.NodeID{from}; len(queue) > 0; queue = queue[1:] {
		for _, g := range l.led[queue[0]] {
			for _, v := range g.Voters {
				if _, seen := gains[v]; seen || g.set != set {
					continue
				}
				if gains[v], queue = g, append(queue, v); !l.count[from].exceeds(l.count[v], set) {
					continue
				}
				for n := v; n != from; {
					loser := l.of[gains[n]]
					l.set(gains[n], n)
					n = loser
				}
				return true
			}
		}
	}
	return false
}
