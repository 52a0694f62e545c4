package apitypes

import (
	"slices"
	"testing"
)

func TestDisconnectsNameTheCauseAndTheNode(t *testing.T) {
	c := Channels{
		Dropped:    map[string]int64{"slow_client": 1, "slow_node": 0, "node_absent": 2},
		LatestNode: map[string]uint64{"node_absent": 4},
	}
	want := []string{"1 because they fell behind", "2 because another node stayed unreachable (most recently node 4)"}
	if got := c.Disconnects(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
