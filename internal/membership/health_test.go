package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// TestHealthWhileVotersChange: in joint consensus the first node cannot be lost yet.
func TestHealthWhileVotersChange(t *testing.T) {
	for joint, want := range map[bool]string{true: HealthCopying, false: HealthOK} {
		s := Status{Shards: []ShardStatus{{Leader: 1, Voters: []record.NodeID{1, 2, 3}, Joint: joint}}}
		for _, id := range s.Shards[0].Voters {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id}, Alive: true})
		}
		if got, _ := s.Health(); got != want {
			t.Errorf("joint %t: %s, want %s", joint, got, want)
		}
	}
}
