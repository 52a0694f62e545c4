package membership

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

type nodeIDs = []record.NodeID

// Damaged replicas and broken connections between nodes affect the cluster's health and which
// nodes are safe to stop.
func TestWhichNodesAreNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		voters, learners, unreadable, firstMisses nodeIDs
		safe                                      [3]bool
		why                                       string
	}{
		"one is damaged":       {voters: nodeIDs{1, 2, 3}, unreadable: nodeIDs{2}, safe: [3]bool{false, true, false}, why: "node 2 cannot read"},
		"all are damaged":      {voters: nodeIDs{1, 2, 3}, unreadable: nodeIDs{1, 2, 3}, why: "node 3 cannot read"},
		"the voter is damaged": {voters: nodeIDs{1}, learners: nodeIDs{2, 3}, unreadable: nodeIDs{1}, why: "node 1 cannot read"},
		"a copy is damaged":    {voters: nodeIDs{1}, learners: nodeIDs{2, 3}, unreadable: nodeIDs{2}, safe: [3]bool{false, true, true}, why: "node 2 cannot read"},
		"a link is cut":        {voters: nodeIDs{1, 2, 3}, firstMisses: nodeIDs{2}, safe: [3]bool{true, true, false}, why: "node 1 does not reach node 2"},
	} {
		s := Status{Shards: []ShardStatus{{ID: 1, Leader: 1, Voters: c.voters, Learners: c.learners}}}
		for id := range record.NodeID(3) {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id + 1}, State: Alive})
		}
		s.Nodes[0].misses = c.firstMisses
		for _, id := range c.unreadable {
			s.addUnreadable(id, []record.ShardID{1})
		}
		if health, why := s.Health(); health != HealthDegraded || !strings.Contains(why, c.why) {
			t.Errorf("%s: %s, %q", name, health, why)
		}
		for i, want := range c.safe {
			if why := s.SafeToStop(s.Nodes[i].ID); (why == "") != want {
				t.Errorf("%s: stopping node %d: %q", name, i+1, why)
			}
		}
	}
}
