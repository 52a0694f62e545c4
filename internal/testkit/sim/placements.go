package sim

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// This file checks where the planner puts the replicas, and what the nodes make of that.

// racksOf returns the number of racks that members are in.
func (w *world) racksOf(ids []record.NodeID) int {
	var machines []*node
	for _, id := range ids {
		if n := w.machine(id); n != nil {
			machines = append(machines, n)
		}
	}
	return countRacks(machines)
}

// checkPlacement checks a group's new placement against the one before.
func (r *roster) checkPlacement(g record.ShardID, before, now *memberstate.Placement) {
	w, seen := r.w, r.group(g)
	w.note("group %d is placed on %v and %v, move %v", g, now.Voters, now.Learners, now.Move)
	if w.changing == "" && !w.o.scales() { // a larger cluster also reacts to long outages and full disks
		w.fail("group %d is placed anew without a reason", g)
	}
	created := now.Set > 0 && before.Revision == 0
	for _, v := range now.Voters {
		if !slices.Contains(before.Voters, v) && !created && w.holds(v, g) == 0 {
			w.fail("node %d is to vote in group %d, of which it has nothing", v, g)
		}
	}
	if now.Move.To != 0 && now.Move != before.Move {
		w.cover.Moves++
		if now.Move.Reason == memberstate.ForRepair {
			w.cover.Repairs++
		}
		if now.Added(now.Move.To) > 0 {
			w.cover.Rejoins++
		}
	}
	if w.withholds == nil && w.racksOf(now.Voters) < min(seen.racks, len(now.Voters)) {
		w.fail("group %d spanned %d racks, and is placed on %v", g, seen.racks, now.Voters)
	}
}

// noteVoters records the voters that a running node has applied, if they are the newest.
func (r *roster) noteVoters(n *node, g record.ShardID) {
	if grp, seen := n.host.Group(g), r.group(g); grp != nil && grp.Applied() > seen.newestAt && !n.diverged {
		s := grp.Status()
		seen.newest, seen.newestAt = s.Voters, s.Applied
	}
}

// checkDrop checks that a node which is about to drop its replica is no voter of the Raft group.
func (r *roster) checkDrop(n *node, g record.ShardID) {
	r.w.alive(func(other *node) { r.noteVoters(other, g) })
	r.w.note("node %d drops group %d", n.id, g)
	if slices.Contains(r.group(g).newest, n.id) {
		r.w.fail("node %d drops its replica of group %d, whose voters are %v", n.id, g, r.group(g).newest)
	}
}

// unplaced says how a group differs from one that has reached its placement on the given nodes
// with data, "" if it does not.
func (r *roster) unplaced(g record.ShardID, ids []record.NodeID) string {
	w, p := r.w, r.latest.Placement(g)
	var learners []record.NodeID
	if g == record.MetadataShard {
		for _, n := range r.latest.Nodes() {
			if !slices.Contains(p.Voters, n.ID) {
				learners = append(learners, n.ID)
			}
		}
	}
	switch {
	case len(p.Voters) < min(len(ids), memberstate.Replicas) || !slices.Equal(p.Learners, learners) || p.Move.To != 0,
		slices.ContainsFunc(p.Voters, func(v record.NodeID) bool { return !slices.Contains(ids, v) }):
		return fmt.Sprintf("group %d is placed on %v and %v", g, p.Voters, p.Learners)
	case !p.Done() && p.Revision > 0:
		return fmt.Sprintf("the placement of group %d is not logged as reached", g)
	case w.racksOf(p.Voters) < min(countRacks(w.nodes), memberstate.Replicas):
		return fmt.Sprintf("group %d is on %v, and could span more racks", g, p.Voters)
	}
	for _, n := range w.nodes {
		switch grp := n.host.Group(g); {
		case !p.Has(n.id):
			if grp != nil && (grp.Applied() > 0 || p.Released(n.id)) { // one of the first nodes may have an empty replica
				return fmt.Sprintf("node %d has not dropped group %d", n.id, g)
			}
		case grp == nil || n.broker.Remote(g):
			return fmt.Sprintf("node %d does not serve group %d from a replica", n.id, g)
		default:
			if s := grp.Status(); s.Joint || !sameNodes(s.Learners, p.Learners) || !sameNodes(s.Voters, p.Voters) {
				return fmt.Sprintf("node %d has group %d on %v and %v", n.id, g, s.Voters, s.Learners)
			}
		}
	}
	return ""
}

// unbalanced says what the planner of a healed cluster has left undone, "" if nothing.
func (r *roster) unbalanced() string {
	w := r.w
	if s := w.leader(record.MetadataShard).members.Status(); !s.Settled {
		return fmt.Sprintf("the planner is not done: %+v", s.Moves)
	}
	if !w.o.scales() || w.o.Manual || w.o.Crowded {
		return ""
	}
	if shards := int(w.groupCount()) - 1; len(w.nodes) > memberstate.Replicas && shards < 2*len(w.nodes) {
		return fmt.Sprintf("%d nodes have only %d shards", len(w.nodes), shards)
	}
	replicas := map[record.NodeID]int{}
	for g := record.ShardID(1); g < w.groupCount(); g++ {
		for _, v := range r.latest.Placement(g).Voters {
			replicas[v]++
		}
	}
	slack := 1
	switch {
	case w.o.load.Window > 0: // load outweighs the counts
		return ""
	case len(w.leader(record.MetadataShard).broker.WidestTopics()) > 0:
		slack = 3 // spreading a topic outweighs the totals
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if a.rack == b.rack && replicas[a.id] > replicas[b.id]+slack {
				return fmt.Sprintf("node %d has %d replicas, and node %d has %d", a.id, replicas[a.id], b.id, replicas[b.id])
			}
		}
	}
	return ""
}

// shouldHold reports whether a node with data is meant to have a replica of a group.
func (w *world) shouldHold(n *node, g record.ShardID) bool {
	return !w.o.scales() || w.roster.latest.Placement(g).Has(n.id)
}

// holder returns a running node that serves a shard from its own replica, nil if there is none. It
// prefers one with a sound disk.
func (w *world) holder(g record.ShardID) (found *node) {
	w.alive(func(n *node) {
		if !n.broker.Remote(g) && (found == nil || found.damaged) {
			found = n
		}
	})
	return found
}
