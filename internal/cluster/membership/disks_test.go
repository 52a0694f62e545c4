package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestMajorityFull(t *testing.T) {
	// Each letter is a voter: r has room, f is full, and - is silent.
	reports := map[byte]*report{'r': {}, 'f': {Verdict: fitness.FullDisk}}
	for voters, want := range map[string]bool{"rrr": false, "rrf": false, "r--": false, "rff": true, "rf-": true, "fff": true} {
		if got := majorityFull(nodeIDs{1, 2, 3}, func(n record.NodeID) *report { return reports[voters[n-1]] }); got != want {
			t.Errorf("%s: %v", voters, got)
		}
	}
}
