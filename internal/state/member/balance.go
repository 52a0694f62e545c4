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
		return g.planned && g.Move.To == 0 || g.Move.To != 0 && g.Move.Reason != ForBalance && g.Move.Reason != ForLoad
	})
	if absent || urgent || p.addShards() {
		return
	}
	for _, to := range p.nodes {
		p.fill(to)
	}
	if slices.ContainsFunc(data, func(g *group) bool {
		return g.planned || g.Move.To != 0 || !g.Done() || slices.ContainsFunc(g.Voters, p.silent)
	}) {
		return
	}
	// Leaders come first, because changing one copies nothing.
	measured := p.f.LeastLoad > 0 && !slices.ContainsFunc(data, func(g *group) bool { return !g.Load.Complete })
	if !p.evenLeaders(measured) && measured {
		p.evenLoad()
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

// choice is a possible move. The zero value is none.
type choice struct {
	g        *group
	from, to *host
	gain     float64
}

// bestMove returns the allowed move to a node that lowers the cost most, and the best one for which the
// node lacks the room.
func (p *planner) bestMove(to *host, allowed func(*group, gain) bool) (best, tooLarge choice) {
	if to.leaves != 0 || !to.fit() || to.entering {
		return best, tooLarge
	}
	for _, g := range p.groups[1:] {
		for _, v := range g.Voters {
			from := p.byID[v]
			gain := gainOf(&g.replica, &from.replicas, &to.replicas)
			if gain.sum() <= best.gain+rounding || !allowed(g, gain) || p.hindered(g, v) != "" || slices.ContainsFunc(g.Voters, p.silent) {
				continue
			}
			q := p.replacing(g, v, balanceBelow)
			if o := p.judge(&q, to); o == "" {
				best = choice{g, from, to, gain.sum()}
			} else if o == NoRoom {
				tooLarge = choice{g, from, to, gain.sum()}
			}
		}
	}
	return best, tooLarge
}

// fill begins the best move to a node among those that make the counts more even, if there is one.
func (p *planner) fill(to *host) {
	if best, tooLarge := p.bestMove(to, func(_ *group, g gain) bool { return g.byCounts() }); best.g != nil {
		p.begin(best.g, best.from.ID, to, ForBalance)
	} else if tooLarge.g != nil {
		p.wait(tooLarge.g, tooLarge.from.ID, ForBalance, NoRoom)
	}
}

// evenLoad begins the cluster's best move among those that only measurements justify, if there is one.
func (p *planner) evenLoad() {
	var best choice
	for _, to := range p.nodes {
		if c, _ := p.bestMove(to, func(of *group, g gain) bool { return !of.ReplicaRests && g.byMeasurements() }); c.gain > best.gain {
			best = c
		}
	}
	if best.g != nil {
		p.begin(best.g, best.from.ID, best.to, ForLoad)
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
		g := &group{id: p.groups[shards].id + record.ShardID(i+1), replica: weight{set: p.sets}}
		voters := p.extend(g, nil, Replicas)
		for _, v := range voters {
			p.byID[v].replicas.add(&g.replica, 1)
		}
		leader := slices.MinFunc(voters, func(a, b record.NodeID) int { return leads[a] - leads[b] })
		leads[leader]++
		cmd.Places = append(cmd.Places, Place{Shard: g.id, Voters: voters, Leader: leader})
	}
	p.out.Commands = append(p.out.Commands, cmd)
	return true
}
