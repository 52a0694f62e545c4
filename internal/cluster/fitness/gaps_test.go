package fitness

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// A node of a large cluster would otherwise give up its leaderships although no peer is gone for long.
func TestGapsOfDifferentPeersDoNotAddUp(t *testing.T) {
	g, now := gaps{}, time.Unix(0, 0)
	for i, step := range []struct {
		missed  []record.NodeID
		longest time.Duration
	}{
		{[]record.NodeID{2}, 0},
		{[]record.NodeID{2, 3}, time.Second},
		{[]record.NodeID{3, 4}, time.Second},
		{[]record.NodeID{2, 3}, 2 * time.Second},
		{[]record.NodeID{2}, time.Second},
		{nil, 0},
	} {
		now = now.Add(time.Second)
		if g.update(step.missed, now) != step.longest {
			t.Errorf("step %d: the gaps are %v at %v, want %v as the longest", i, g, now, step.longest)
		}
	}
}
