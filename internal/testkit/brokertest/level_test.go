package brokertest

import (
	"errors"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func startAtOldestLevel(t *testing.T) *Node {
	return Start(t, Options{Broker: func(o *broker.Options) { o.Level = member.OldestLevel }})
}

// isAt reports whether both the feature level and the data format are the given level.
func (n *Node) isAt(level uint32) bool { return n.FeatureLevel() == level && n.Store.Format() == level }

// A standalone node stays at the previous release's level until it is asked for more. It then answers all
// waiting callers in order, and keeps the new level and format across a crash and a checkpoint.
func TestLevelOfASingleNode(t *testing.T) {
	n := startAtOldestLevel(t)
	n.MustAppend(n.Create("orders", 1).Partitions[0], Batch("a"))
	if !n.isAt(member.OldestLevel) {
		t.Fatalf("level %d and format %d before anything new was used", n.FeatureLevel(), n.Store.Format())
	}
	var answered []int
	for i := range 3 {
		n.RequireLevel(member.HighestLevel, func(err error) {
			if err != nil || !n.isAt(member.HighestLevel) {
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
	if !n.isAt(member.HighestLevel) {
		t.Errorf("level %d and format %d after a crash", n.FeatureLevel(), n.Store.Format())
	}
	n = n.Restart()
	if !n.isAt(member.HighestLevel) || n.Metadata.Members().Founded() {
		t.Errorf("level %d after a restart; in a cluster: %t", n.FeatureLevel(), n.Metadata.Members().Founded())
	}
}

// A member's checkpoint may be older than its cluster. Until it has replayed its log it looks like a
// single node, but it must keep the format that the cluster's older programs can read.
func TestARestartedMemberKeepsItsLevel(t *testing.T) {
	n := startAtOldestLevel(t)
	found := foundCommand(n.NodeID())
	found.Info.Level = member.OldestLevel
	n.changeMembers(found)
	n = n.Crash(false)
	if n.Metadata.Members().Founded() {
		t.Fatal("the checkpoint has the cluster already")
	}
	var answers []error
	n.RequireLevel(member.HighestLevel, func(err error) { answers = append(answers, err) })
	n.advanceUntil("RequireLevel is not answered", func() bool { return len(answers) > 0 })
	if !errors.Is(answers[0], broker.ErrUpgradeUnfinished) || !n.isAt(member.OldestLevel) {
		t.Errorf("%v at level %d and format %d", answers, n.FeatureLevel(), n.Store.Format())
	}
}
