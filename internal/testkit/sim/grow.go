package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/replica"
)

// In this file a single node grows to three, with both new nodes becoming voters at once, and
// later shrinks to one again, under client load and faults. A single member leads without Raft,
// and switches back to Raft when others join (internal/replica/alone.go). Sometimes a joining
// node is lost permanently, which must not block the cluster. In half of the runs the removed
// nodes rejoin once, without their data and under new Raft ids, while messages for their former
// replicas may still be in flight.

// grow adds two nodes.
func (w *world) grow() {
	if w.healed {
		return // the run has no time left to grow and shrink again
	}
	w.growing = true
	victim := w.add()
	w.add()
	p := &reconfiguration{voters: w.ids(), then: func() {
		if victim.lost == "" { // otherwise loseNewcomer completes the growth with a replacement
			w.grown()
		}
	}}
	if w.faults.IntN(2) == 0 {
		p.stepped = func(g *replica.Group) { w.loseNewcomer(g, victim) }
	}
	w.reconfigure(p)
}

// loseNewcomer destroys a new node soon after it becomes a voter, and adds another.
func (w *world) loseNewcomer(g *replica.Group, n *node) {
	if n.lost != "" || !slices.Contains(g.Status().Voters, n.id) {
		return
	}
	n.lost = "it has died on its way"
	w.after(upTo(w.faults, 300*time.Millisecond), func() {
		w.forget(n, n.lost)
		w.add()
		w.reconfigure(&reconfiguration{voters: w.ids(), then: w.grown})
	})
}

// grown schedules the cluster to shrink to a random one of its nodes.
func (w *world) grown() {
	w.after(around(w.faults, 20*time.Second), func() {
		last := w.nodes[w.faults.IntN(len(w.nodes))]
		w.note("all but node %d are to leave", last.id)
		w.reconfigure(&reconfiguration{voters: []replica.MemberID{last.member()}, then: func() { w.shrunk(last) }})
	})
}

// shrunk shuts down the nodes that have left the cluster, and may schedule them to rejoin.
func (w *world) shrunk(last *node) {
	left := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == last })
	for _, n := range left {
		w.forget(n, "it has left")
	}
	w.cover.Growths++
	w.growing = false
	if w.cover.Rejoins == 0 && w.faults.IntN(2) == 0 {
		w.after(upTo(w.faults, 2*time.Second), func() { w.rejoin(left) })
	}
}

// rejoin grows the cluster again with nodes that have left it.
func (w *world) rejoin(left []*node) {
	if w.healed {
		return // the run has no time left to grow and shrink again
	}
	w.growing = true
	for _, old := range left {
		w.join(&node{id: old.id, revision: old.revision + 1, incarnations: old.incarnations})
		w.cover.Rejoins++
	}
	w.reconfigure(&reconfiguration{voters: w.ids(), then: w.grown})
}
