package member

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file judges an operator's requests by the planner's rules.

// CheckRetire returns why the planner could not empty all the given nodes with data, or nil if it could.
func (s *Snapshot) CheckRetire(f Facts, ids ...record.NodeID) error {
	p := newPlanner(s, &f)
	named := func(id record.NodeID) bool { return slices.Contains(ids, id) }
	lost := func(id record.NodeID) bool { return p.lost(p.byID[id]) || p.byID[id].Retired }
	rest, racks, room := 0, map[int]bool{}, uint64(0)
	for _, h := range p.nodes {
		if h.leaves == 0 && !named(h.ID) {
			rest, racks[h.rack], room = rest+1, true, room+h.room(urgentBelow)
			if h.Total == 0 { // its disk is unknown
				room += 1 << 50
			}
		}
	}
	votes, spans, bytes := len(p.groups[0].Voters) >= Replicas, 0, uint64(0)
	for _, g := range p.groups {
		if slices.ContainsFunc(g.Voters, named) {
			living := slices.DeleteFunc(slices.Clone(g.Voters), lost) // refusing would not bring a lost rack back
			votes, spans = true, max(spans, min(p.spreadOf(living, nil).racks, Replicas))
		}
		for _, v := range g.Voters {
			if g.isData() && (named(v) || p.byID[v].leaves != 0) {
				bytes += g.Bytes
			}
		}
	}
	switch {
	case !votes:
	case rest < Replicas:
		return fmt.Errorf("only %d nodes with data would be left, and each shard needs %d; add a node first", rest, Replicas)
	case len(racks) < spans:
		return fmt.Errorf("the shards span %d racks, and the other nodes only %d; add a node in its rack first", spans, len(racks))
	case bytes > room:
		return fmt.Errorf("the other nodes have room for %d MiB, and need %d MiB; add a node or enlarge the disks first", room>>20, bytes>>20)
	}
	return nil
}

// PlanMove returns the command that begins to move a shard's replica, or why it cannot move.
func (s *Snapshot) PlanMove(f Facts, id record.ShardID, from, to record.NodeID) (Command, error) {
	p := newPlanner(s, &f)
	i := slices.IndexFunc(p.groups, func(g *group) bool { return g.id == id })
	if i < 0 {
		return nil, fmt.Errorf("there is no shard %d; the last one is %d", id, p.groups[len(p.groups)-1].id)
	}
	g, target := p.groups[i], p.byID[to]
	switch {
	case !slices.Contains(g.Voters, from):
		return nil, fmt.Errorf("node %d does not vote in shard %d; 'polylog cluster status -o wide' shows its voters", from, id)
	case slices.Contains(g.Voters, to):
		return nil, fmt.Errorf("node %d has a replica of shard %d already", to, id)
	case target == nil:
		return nil, fmt.Errorf("the cluster has no node %d that holds data", to)
	}
	if o := p.hindered(g, from); o == NoLeader || o == NoMajority {
		return nil, errors.New(string(o))
	} else if o != "" {
		return nil, fmt.Errorf("the replicas of shard %d are changing; try again when that is done", id)
	}
	q := p.replacing(g, from, urgentBelow)
	if o := p.judge(&q, target); o != "" {
		return nil, fmt.Errorf("node %d %s", to, unsuitable[o])
	}
	p.begin(g, from, target, ForManual)
	return p.out.Commands[0], nil
}

// unsuitable describes the node for which judge has returned an obstacle.
var unsuitable = map[Obstacle]string{
	NoNode:     "is retiring, replaced or lost",
	NoRack:     "is in the rack of another replica, so the shard would span fewer racks",
	NoRoom:     "lacks the disk space",
	NoneFit:    "is down or unhealthy",
	NotItsTurn: "is copying another shard; try again when that is done",
}
