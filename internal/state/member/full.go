package member

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// evacuateFull moves data shards from the nodes that have been full for Facts.RepairAfter, because such
// replicas no longer follow their leaders. A node gives up one at a time, and only until it has room.
func (p *planner) evacuateFull() {
	for _, from := range p.nodes {
		if from.Full > 0 && from.Full >= p.f.RepairAfter && from.leaves == 0 && !from.exiting && !p.manySilent {
			p.relieve(from, 0)
		}
	}
}

// relieve moves a node's largest shard that fits elsewhere and has at least the given bytes. The target
// stays below balanceBelow, so that a full disk cannot fill the others.
func (p *planner) relieve(from *host, least uint64) {
	held := slices.DeleteFunc(slices.Clone(p.groups[1:]), func(g *group) bool {
		return g.Bytes < least || !slices.Contains(g.Voters, from.ID) || p.hindered(g, from.ID) != ""
	})
	slices.SortStableFunc(held, func(a, b *group) int { return cmp.Compare(b.Bytes, a.Bytes) })
	o := NoNode
	for _, g := range held {
		var to *host
		q := p.replacing(g, from.ID, balanceBelow)
		if fault.On(fault.RepairFillsTarget) {
			q.percent <<= 16
		}
		to, o = p.find(&q)
		if to != nil {
			p.begin(g, from.ID, to, ForDisk)
			return
		}
	}
	if o != NoNode {
		p.wait(held[len(held)-1], from.ID, ForDisk, o)
	}
}
