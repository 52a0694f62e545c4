package sim

import (
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// upgradeAfter is how long all nodes run the new program before they finish the upgrade.
const upgradeAfter = 5 * time.Second

// upgradeNext restarts one more node with the new program after a while, until all have it. Half of
// the time the operator also asks to finish the upgrade, which is mostly too early.
func (w *world) upgradeNext() {
	w.after(around(w.faults, w.o.Safety/8), func() {
		old := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.level == memberstate.HighestLevel })
		if w.healed {
			return
		}
		if len(old) > 0 {
			w.upgrade(old[w.faults.IntN(len(old))])
		}
		if w.faults.IntN(2) == 0 {
			w.after(upTo(w.faults, upgradeAfter), func() { w.finishUpgrade(w.randomNode()) })
		}
		w.upgradeNext()
	})
}

// upgrade installs the new program on a node, and restarts the node if it runs.
func (w *world) upgrade(n *node) {
	w.note("node %d is upgraded", n.id)
	n.installed = memberstate.HighestLevel
	if !n.down {
		w.drain(n, upTo(w.faults, 3*time.Second))
	}
}

// upgradeRest installs the new program everywhere, and stops the nodes that run the old one.
func (w *world) upgradeRest() {
	for _, n := range slices.Concat(w.nodes, w.applicants) {
		n.installed = memberstate.HighestLevel
		if !n.down && n.level < n.installed {
			n.stop()
			n.restart()
		}
	}
}

func (w *world) finishUpgrade(n *node) {
	w.command(n, func(ctx context.Context, m *membership.Manager) error { return m.FinishUpgrade(ctx) }, func(err error) {
		w.note("finishing the upgrade at node %d: %v", n.id, err)
	})
}

// checkLevel checks that every member is prepared if the level has risen since the state old.
func (r *roster) checkLevel(old *memberstate.Snapshot) {
	w, level := r.w, r.latest.FeatureLevel()
	if level <= old.FeatureLevel() {
		return
	}
	w.note("the cluster is at level %d", level)
	w.cover.Upgrades++
	for _, m := range r.latest.Nodes() {
		n := w.machine(m.ID)
		if n == nil {
			continue // it is still joining, and is told the level with its admission
		}
		n.noteDisk()
		if n.level < level || n.format < level {
			w.fail("level %d is logged while node %d supports level %d and has data format %d", level, n.id, n.level, n.format)
		}
	}
}
