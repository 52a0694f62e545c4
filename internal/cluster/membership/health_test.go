package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// During joint consensus the cluster still needs its original node, so its health is "copying".
func TestHealthWhileVotersChange(t *testing.T) {
	for joint, want := range map[bool]string{true: HealthCopying, false: HealthOK} {
		s := Status{Shards: []ShardStatus{{Leader: 1, Voters: []record.NodeID{1, 2, 3}, Joint: joint}}}
		for _, id := range s.Shards[0].Voters {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id}, State: Alive})
		}
		if got, _ := s.Health(); got != want {
			t.Errorf("joint %t: %s, want %s", joint, got, want)
		}
	}
}

// The health of a cluster with one voter and one learner is "copying", or "degraded" if the
// voter is unreachable. The learner never campaigns, so the shard's leader stays known.
func TestHealthOfACopy(t *testing.T) {
	for state, want := range map[State]string{Alive: HealthCopying, Unreachable: HealthDegraded} {
		s := Status{
			Shards: []ShardStatus{{Leader: 1, Voters: []record.NodeID{1}, Learners: []record.NodeID{2}}},
			Nodes:  []NodeStatus{{Node: &member.Node{ID: 1}, State: state}, {Node: &member.Node{ID: 2}, State: Alive}},
		}
		if got, _ := s.Health(); got != want {
			t.Errorf("the voter is %s: %s, want %s", state, got, want)
		}
	}
}

func TestHealthNamesWhatIsLost(t *testing.T) {
	for _, c := range []struct {
		states []State
		leader record.NodeID
		want   string
	}{
		{[]State{Alive, Drained, Alive}, 0, "no leader for 1 of 2 shards"},
		{[]State{Alive, Alive, Unreachable}, 1, "no further node can be lost: node 3 cannot be reached"},
		{[]State{Drained, DiskFull, Alive}, 1, "no further node can be lost: node 2 has a full disk"},
		{[]State{Alive, Starting, Unreachable}, 0, "no leader for 1 of 2 shards: node 2 is starting, node 3 cannot be reached"},
	} {
		voters := []record.NodeID{1, 2, 3}
		s := Status{Shards: []ShardStatus{{Leader: 1, Voters: voters}, {Leader: c.leader, Voters: voters}}}
		for i, id := range voters {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id}, State: c.states[i]})
		}
		if health, why := s.Health(); health != HealthDegraded || why != c.want {
			t.Errorf("%s, %q; want %q", health, why, c.want)
		}
	}
}

func TestUnavailable(t *testing.T) {
	nodes := []NodeStatus{{Node: &member.Node{ID: 1}, State: Alive}, {Node: &member.Node{ID: 2}, State: Unreachable}}
	for leader, want := range map[record.NodeID]bool{0: true, 1: false, 2: true} {
		s := Status{Nodes: nodes, Shards: []ShardStatus{{}, {Leader: leader}}}
		if s.Unavailable() != want {
			t.Errorf("node %d leads one shard, and none the other: unavailable is %t", leader, !want)
		}
	}
}
