package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/record"
)

// A node hands over only the groups that it cannot read, and to a node that can read them.
func TestDamageDecidesWhoLeads(t *testing.T) {
	spoiled := func(groups ...record.ShardID) *report {
		return &report{Verdict: fitness.Damaged | fitness.Unreadable, UnreadableGroups: groups}
	}
	own, two, three := spoiled(1, 2, 3), spoiled(1, 3), spoiled(2, 3)
	for id, want := range map[record.ShardID]record.NodeID{1: 3, 2: 2, 3: 0, 4: 0} {
		if got := successor(own.in(id), []candidate{{2, two.in(id), true}, {3, three.in(id), true}}, 1); got != want {
			t.Errorf("group %d goes to node %d, want %d", id, got, want)
		}
	}
	if state := own.state(); state != Damaged || !state.counts() {
		t.Errorf("the node is %s", state)
	}
}
