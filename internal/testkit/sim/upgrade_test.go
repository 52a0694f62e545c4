package sim

import (
	"testing"
	"time"

	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// A node may join at any moment between the two steps that finish an upgrade. checkLevel judges its data format.
func TestNodeJoinsWhileAnUpgradeIsFinished(t *testing.T) {
	for delay := -90 * time.Millisecond; delay <= 60*time.Millisecond; delay += 10 * time.Millisecond {
		options := func(o *Options) {
			o.Nodes, o.Start, o.Queues, o.Level, o.Safety = memberstate.Replicas+1, memberstate.Replicas, 0, memberstate.OldestLevel, 14*time.Second
		}
		s := scenario{"joining-upgrade", options, func(w *world) {
			w.after(2*time.Second, w.upgradeRest)
			w.after(6*time.Second, func() { w.finishUpgrade(w.nodes[0]) })
			w.after(6*time.Second+delay, func() { w.addNodes(1) })
			w.expect("the level has risen", func() bool { return w.cover.Upgrades == 1 })
		}}
		if r := s.run(nil); r.Failure != nil {
			t.Errorf("a node that joins %s after the request: %v", delay, r.Failure)
		}
	}
}
