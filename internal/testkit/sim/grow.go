package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// In this file a single node grows to a cluster, and later shrinks to one node again, under client
// load and faults. A single member leads without Raft, and switches back to Raft when others join
// (internal/replica/alone.go). Sometimes a joining node is lost permanently, which must not block
// the cluster.
//
// The product has no command that shrinks a cluster below three nodes. The operator therefore holds the planner back
// and logs the placements, which the nodes carry out.

// grow adds two nodes.
func (w *world) grow() {
	if w.healed {
		return // the run has no time left to grow and shrink again
	}
	w.growing = true
	victim := w.add(0)
	for range memberstate.Replicas - 2 {
		w.add(0)
	}
	if w.faults.IntN(2) == 0 {
		victim.promoted = func() { w.loseNewcomer(victim) }
	}
	w.change("growing", w.grown)
}

// loseNewcomer destroys a new node soon after it has become a voter, and replaces it.
func (w *world) loseNewcomer(n *node) {
	n.lost = "it has died on its way"
	w.after(upTo(w.faults, 300*time.Millisecond), func() {
		w.forget(n, n.lost)
		w.add(n.id)
	})
}

// grown schedules the cluster to shrink to a random one of its nodes.
func (w *world) grown() {
	w.after(around(w.faults, 20*time.Second), func() {
		w.shrinkTo(w.nodes[w.faults.IntN(len(w.nodes))], func(left []*node) {
			w.cover.Growths++
			w.retire(left)
		})
	})
}

// shrinkTo places all groups on one node, switches the others off, and passes those to then.
func (w *world) shrinkTo(last *node, then func(left []*node)) {
	w.note("all but node %d are to leave", last.id)
	w.changing, w.withholds = "shrinking", func(*memberstate.Place) bool { return true }
	w.when(func() bool {
		placed := true
		for g := range w.groupCount() {
			if g != record.MetadataShard && !w.placeAlone(g, last) {
				placed = false
			}
		}
		return placed && w.placeAlone(record.MetadataShard, last) // the others need it to carry out placements
	}, func() {
		left := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == last })
		for _, n := range left {
			w.forget(n, "it has left")
			n.held = nil
		}
		then(left)
	})
}

// placeAlone logs that a group is to be on one node, and reports whether that is carried out.
func (w *world) placeAlone(id record.ShardID, n *node) bool {
	now, want := w.roster.latest.Placement(id), []record.NodeID{n.id}
	if !now.Equal(&memberstate.Placement{Voters: want}) {
		w.propose(&memberstate.Place{Shard: id, After: now.Revision, Voters: want})
		return false
	}
	return now.Done()
}

// propose makes one attempt to log a command about members.
func (w *world) propose(cmd memberstate.Command) {
	if n := w.leader(record.MetadataShard); n != nil && !n.paused {
		n.broker.Metadata.ChangeMembers(cmd, func(memberstate.Result, error) {})
		n.touch()
	}
}

// retire retires the nodes that have left, and releases the planner.
func (w *world) retire(left []*node) {
	w.when(func() bool {
		i := slices.IndexFunc(left, func(n *node) bool { return !w.roster.latest.Node(n.id).Retired })
		if i >= 0 {
			w.propose(&memberstate.Retire{Node: left[i].id})
		}
		return i < 0
	}, func() {
		w.withholds = nil
		w.change("shrinking", func() { w.growing = false })
	})
}
