package brokertest

import (
	"errors"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// A standalone node stays at feature level 1 and data format 1 until a feature needs more. It
// then answers all waiting callers in order, and keeps the new level and format across a crash
// and a checkpoint.
func TestLevelOfASingleNode(t *testing.T) {
	n := Start(t, Options{})
	n.MustAppend(n.Create("orders", 1).Partitions[0], Batch("a"))
	if n.FeatureLevel() != 1 || n.Store.Format() != 1 {
		t.Fatalf("level %d and format %d before anything new was used", n.FeatureLevel(), n.Store.Format())
	}
	var answered []int
	for i := range 3 {
		n.RequireLevel(member.Level2, func(err error) {
			if err != nil || n.FeatureLevel() != 2 || n.Store.Format() != 2 {
				t.Errorf("call %d: %v at level %d and format %d", i, err, n.FeatureLevel(), n.Store.Format())
			}
			answered = append(answered, i)
		})
	}
	n.Settle()
	if !slices.Equal(answered, []int{0, 1, 2}) {
		t.Errorf("answered %v", answered)
	}
	n = n.Crash(false)
	n.Settle()
	if n.FeatureLevel() != 2 || n.Store.Format() != 2 {
		t.Errorf("level %d and format %d after a crash", n.FeatureLevel(), n.Store.Format())
	}
	if n = n.Restart(); n.FeatureLevel() != 2 || n.Metadata.Members().Founded() {
		t.Errorf("level %d after a restart; in a cluster: %t", n.FeatureLevel(), n.Metadata.Members().Founded())
	}
}

// A single node rises to the highest level that a caller needs and no further, and answers callers
// of different levels in order.
func TestASingleNodeRisesOnlyAsNeeded(t *testing.T) {
	for _, rounds := range [][][]uint32{{{2}, {2}, {3}, {2}}, {{3}}, {{2, 3, 2}}, {{3, 2}}, {{2, 1, 2}, {3, 2, 3}}} {
		n, want := Start(t, Options{}), uint32(1)
		for _, levels := range rounds {
			var answered []int
			for i, level := range levels {
				n.RequireLevel(level, func(err error) {
					if err != nil || n.FeatureLevel() < level || n.Store.Format() < level {
						t.Errorf("%v: the call for level %d gets %v at level %d and format %d", rounds, level, err, n.FeatureLevel(), n.Store.Format())
					}
					answered = append(answered, i)
				})
			}
			if n.Settle(); len(answered) != len(levels) || !slices.IsSorted(answered) {
				t.Errorf("%v: the calls for %v are answered as %v", rounds, levels, answered)
			}
			n = n.Crash(false)
			n.Settle()
			if want = max(want, slices.Max(levels)); n.FeatureLevel() != want || n.Store.Format() != want {
				t.Errorf("%v: level %d and format %d after the calls for %v", rounds, n.FeatureLevel(), n.Store.Format(), levels)
			}
		}
	}
}

// A member's checkpoint may be older than its cluster. Until it has replayed its log it looks like a
// single node, but it must keep the format that the cluster's older programs can read.
func TestARestartedMemberKeepsItsLevel(t *testing.T) {
	n := Start(t, Options{})
	found := foundCommand(n.NodeID())
	found.Info.Level = 1
	n.changeMembers(found)
	if n = n.Crash(false); n.Metadata.Members().Founded() {
		t.Fatal("the checkpoint has the cluster already")
	}
	var answers []error
	n.RequireLevel(member.Level2, func(err error) { answers = append(answers, err) })
	n.advanceUntil("RequireLevel is not answered", func() bool { return len(answers) > 0 })
	if !errors.Is(answers[0], broker.ErrUpgradeUnfinished) || n.FeatureLevel() != 1 || n.Store.Format() != 1 {
		t.Errorf("%v at level %d and format %d", answers, n.FeatureLevel(), n.Store.Format())
	}
}
