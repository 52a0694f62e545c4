package member

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file chooses the node that gets a replica.

// spread is how well a group's voters are spread over racks.
type spread struct {
	racks   int // the number of different racks
	largest int // the most voters in one rack
}

// compare is positive if s is the better spread.
func (s spread) compare(o spread) int { return cmp.Or(s.racks-o.racks, o.largest-s.largest) }

// spreadOf returns the spread of the given voters and, unless it is nil, of a further one.
func (p *planner) spreadOf(voters []record.NodeID, further *host) (s spread) {
	racks := make([]int, 0, MaxVoters+1)
	for _, v := range voters {
		racks = append(racks, p.byID[v].rack)
	}
	if further != nil {
		racks = append(racks, further.rack)
	}
	for i, rack := range racks {
		n := 1
		for _, earlier := range racks[:i] {
			if earlier == rack {
				n++
			}
		}
		s.largest = max(s.largest, n)
		if n == 1 {
			s.racks++
		}
	}
	return s
}

// room returns the bytes that a node can take before its disk is the given percentage full.
func (h *host) room(percent uint64) uint64 {
	limit := h.Total / 100 * percent
	return limit - min(h.Used, limit)
}

// fits reports whether a node's disk stays below a percentage with further bytes.
func (h *host) fits(bytes, percent uint64) bool { return h.Total == 0 || bytes < h.room(percent) }

func (h *host) fit() bool { return h.Silent == 0 && !h.Unfit }

// search describes the node that a group needs.
type search struct {
	g *group
	// beside are the voters that the node will join. from is the voter that it replaces, or 0.
	beside []record.NodeID
	from   record.NodeID
	// least is the worst acceptable spread, and percent the fullest acceptable disk.
	least   spread
	percent uint64
	// atOnce accepts a node that is the target of another move.
	atOnce bool
}

// replacing returns the search for a node that takes a voter's place and keeps the group's spread.
func (p *planner) replacing(g *group, from record.NodeID, percent uint64) search {
	q := search{g: g, beside: without(g.Voters, from), from: from, least: p.spreadOf(g.Voters, nil), percent: percent, atOnce: !g.isData()}
	if p.rackGivenUp(from) || fault.On(fault.SameRack) {
		q.least = spread{}
	}
	return q
}

// rackGivenUp reports whether a node's rack no longer counts for its shards. That is so if a recovery has
// retired the node. It is also so if the node is lost, the operator retires its whole rack, and too few
// racks are left: three replicas in two racks are better than two.
func (p *planner) rackGivenUp(id record.NodeID) bool {
	h := p.byID[id]
	if !h.Retiring || !p.lost(h) {
		return h.Retired
	}
	left := map[int]bool{}
	for _, o := range p.nodes {
		if !o.Retiring {
			left[o.rack] = true
		}
	}
	return !left[h.rack] && len(left) < Replicas
}

// obstacles are those of a single node, in the order in which judge checks for them.
var obstacles = []Obstacle{NoNode, NoRack, NoRoom, NoneFit, NotItsTurn}

// judge returns why a node does not meet a search, "" if it does.
func (p *planner) judge(q *search, h *host) Obstacle {
	switch {
	case h.leaves != 0 || h.ID == q.from || slices.Contains(q.beside, h.ID):
		return NoNode
	case p.spreadOf(q.beside, h).compare(q.least) < 0:
		return NoRack
	case q.g.isData() && !h.fits(q.g.Bytes, q.percent): // every node has the metadata already
		return NoRoom
	case !h.fit():
		return NoneFit
	case h.entering && !q.atOnce:
		return NotItsTurn
	}
	return ""
}

// find returns the node that meets a search with the best spread, and then with the lowest
// cost. If there is none, it returns the obstacle of the node that came closest.
func (p *planner) find(q *search) (best *host, closest Obstacle) {
	closest = NoNode
	for _, h := range p.nodes {
		switch o := p.judge(q, h); {
		case o == "" && (best == nil || p.better(q, h, best)):
			best = h
		case slices.Index(obstacles, o) > slices.Index(obstacles, closest):
			closest = o
		}
	}
	return best, closest
}

func (p *planner) better(q *search, h, than *host) bool {
	byRack := p.spreadOf(q.beside, h).compare(p.spreadOf(q.beside, than))
	if fault.On(fault.SameRack) {
		byRack = 0
	}
	return cmp.Or(byRack, than.replicas.compare(&h.replicas, &q.g.replica), cmp.Compare(scatter(q.g.id, h.ID), scatter(q.g.id, than.ID))) > 0
}

// scatter breaks ties differently for each shard. Otherwise the same three nodes would share many
// shards, and the load of a lost node would fall on only two others.
func scatter(id record.ShardID, n record.NodeID) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x := (uint64(id)<<32 | uint64(n)) * odd
	return (x ^ x>>29) * odd
}
