package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// leaders is the preferred leaders of the data shards, while evenLeaders changes them.
type leaders struct {
	of    map[*group]record.NodeID
	led   map[record.NodeID][]*group
	count map[record.NodeID]*tally
}

func (l *leaders) set(g *group, n record.NodeID) {
	if old := l.of[g]; old != 0 {
		l.count[old].add(&g.lead, -1)
		l.led[old] = slices.DeleteFunc(l.led[old], func(other *group) bool { return other == g })
	}
	l.of[g], l.led[n] = n, append(l.led[n], g)
	l.count[n].add(&g.lead, 1)
}

// evenLeaders changes preferred leaders until their counts are as even as the placements and the load allow.
// If they are, and measured is set, it changes one for its load. It reports whether it has planned a change.
func (p *planner) evenLeaders(measured bool) (planned bool) {
	l := &leaders{map[*group]record.NodeID{}, map[record.NodeID][]*group{}, map[record.NodeID]*tally{}}
	for _, h := range p.nodes {
		l.count[h.ID] = &tally{}
	}
	data := p.groups[1:]
	for _, g := range data {
		l.set(g, g.Preferred(g.id))
	}
	round := 0
	// Each round lowers the cost. The bound only limits the time of one plan: the next one goes on.
	for round < len(p.groups) && (l.passChains(p.nodes, p.sets) || l.passBest(data, func(_ *group, g gain) bool { return g.byCounts() })) {
		round++
	}
	if round == 0 && measured {
		l.passBest(data, func(of *group, g gain) bool { return !of.LeaderRests && g.byMeasurements() })
	}
	for _, g := range data {
		if l.of[g] != g.Preferred(g.id) {
			p.put(g, g.Voters, g.Learners, l.of[g], Move{})
			planned = true
		}
	}
	return planned
}

// passBest passes on the leadership with the highest gain among those allowed, and reports whether there is one.
func (l *leaders) passBest(data []*group, allowed func(*group, gain) bool) bool {
	var best *group
	to, most := record.NodeID(0), 0.0
	for _, g := range data {
		for _, v := range g.Voters {
			if gain := gainOf(&g.lead, l.count[l.of[g]], l.count[v]); v != l.of[g] && gain.sum() > most && allowed(g, gain) {
				best, to, most = g, v, gain.sum()
			}
		}
	}
	if best != nil {
		l.set(best, to)
	}
	return best != nil
}

// passChains calls passOn for each node that leads too many shards of a set, and reports whether any has succeeded.
func (l *leaders) passChains(nodes []*host, sets int) (changed bool) {
	for set := range sets {
		plain := &weight{set: set}
		least := slices.MinFunc(nodes, func(a, b *host) int { return l.count[a.ID].compare(l.count[b.ID], plain) })
		for _, h := range nodes {
			changed = gainOf(plain, l.count[h.ID], l.count[least.ID]).byCounts() && l.passOn(h.ID, plain) || changed
		}
	}
	return changed
}

// passOn looks for a chain of shards in the set of a plain weight, along which a node can pass one leadership to
// a node that has fewer: each node in between gains one and loses one. It reports whether it found one.
func (l *leaders) passOn(from record.NodeID, plain *weight) bool {
	gains := map[record.NodeID]*group{from: nil}
	for queue := []record.NodeID{from}; len(queue) > 0; queue = queue[1:] {
		for _, g := range slices.Clone(l.led[queue[0]]) {
			for _, v := range g.Voters {
				if _, seen := gains[v]; seen || g.set != plain.set {
					continue
				}
				gains[v], queue = g, append(queue, v)
				if gainOf(plain, l.count[from], l.count[v]).byCounts() && l.passAlong(gains, v) {
					return true
				}
			}
		}
	}
	return false
}

// passAlong passes on the leaderships of the chain that ends at a node, unless the whole chain gains nothing.
// The map has the shard that each node would gain, and nil for the chain's first node.
func (l *leaders) passAlong(gains map[record.NodeID]*group, last record.NodeID) bool {
	var total gain
	var chain []record.NodeID
	for n := last; gains[n] != nil; {
		g, loser := gains[n], l.of[gains[n]]
		total, chain = total.plus(gainOf(&g.lead, l.count[loser], l.count[n])), append(chain, loser)
		l.set(g, n)
		n = loser
	}
	if total.byCounts() {
		return true
	}
	for _, loser := range chain {
		l.set(gains[last], loser)
		last = loser
	}
	return false
}
