package brokertest

import (
	"slices"
	"testing"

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
