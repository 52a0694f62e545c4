package fitness

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// A node of a large cluster would otherwise give up its leaderships although no peer is gone for long.
func TestGapsOfDifferentPeersDoNotAddUp(t *testing.T) {
	w, s := NewWindow(), Sample{At: time.Unix(1e9, 0), Majority: true}
	for i, missed := range [][]record.NodeID{{2}, {2, 3}, {3, 4}, {4, 5}, {5}, {5}} {
		s.At, s.Missed = s.At.Add(time.Second/2), missed
		if got, want := w.Judge(&s).Has(PartialCut), i == 5; got != want {
			t.Errorf("step %d: a partial cut is %v", i, got)
		}
	}
}
