package membership

import (
	"maps"
	"slices"
	"strings"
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

// A hand-over raises no alarm, but an election that takes long or follows a failure does.
func TestHealthBetweenTwoLeaders(t *testing.T) {
	for _, c := range []struct {
		ledLately bool
		third     State
		want      string
	}{{true, Alive, HealthOK}, {false, Alive, HealthDegraded}, {true, Unreachable, HealthDegraded}} {
		s := Status{spread: true, Shards: []ShardStatus{{ID: 1, Voters: []record.NodeID{1, 2, 3}, ledLately: c.ledLately}}}
		for i, state := range []State{Alive, Alive, c.third, Alive} {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: record.NodeID(i + 1)}, State: state})
		}
		if got, why := s.Health(); got != c.want || s.SafeToStop(1) == "" {
			t.Errorf("%+v: the health is %s (%s), and stopping a voter gives %q", c, got, why, s.SafeToStop(1))
		}
	}
}

func TestNewShardIsNotYetBehind(t *testing.T) {
	for createdLately, want := range map[bool]string{true: HealthOK, false: HealthDegraded} {
		voters := []record.NodeID{1, 2, 3}
		s := Status{spread: true, Shards: []ShardStatus{{ID: 1, Leader: 1, Voters: voters, Lagging: voters[1:], createdLately: createdLately}}}
		for _, id := range voters {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id}, State: Alive})
		}
		if got, _ := s.Health(); got != want || s.SafeToStop(1) == "" {
			t.Errorf("created lately %t: %s, want %s; stopping the leader gives %q", createdLately, got, want, s.SafeToStop(1))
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

// Nodes 3 and 4 of five are lost, and with them shard 1. Node 2 is copying shard 2.
func TestHealthPointsToRecovery(t *testing.T) {
	status := func(states map[record.NodeID]State) *Status {
		s := &Status{lastNode: 5, Shards: []ShardStatus{
			{ID: 0, Leader: 1, Voters: []record.NodeID{1, 2, 3, 4, 5}},
			{ID: 1, Voters: []record.NodeID{1, 3, 4}, Unavailable: true},
			{ID: 2, Leader: 1, Voters: []record.NodeID{1}, Learners: []record.NodeID{2}, Lagging: []record.NodeID{2}},
		}}
		for _, id := range slices.Sorted(maps.Keys(states)) {
			s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: id}, State: states[id]})
		}
		return s
	}
	silent := status(map[record.NodeID]State{1: Alive, 2: Behind, 3: Unreachable, 4: Unreachable, 5: Alive})
	retired := status(map[record.NodeID]State{1: Alive, 2: Behind, 5: Alive})
	recovered := status(map[record.NodeID]State{1: Alive, 2: Alive, 5: Alive})
	recovered.Shards = recovered.Shards[:1]
	recovering := status(map[record.NodeID]State{1: Alive, 2: Behind, 5: Alive})
	recovering.Shards[1].keeper = 1
	stillVoters := func(shards string) string {
		return "the retired node 3 is still a voter in " + shards + " shards, the retired node 4 is still a voter in " + shards + " shards; "
	}
	for s, want := range map[*Status]string{
		silent: "no leader for 1 of 3 shards: node 3 cannot be reached, node 4 cannot be reached; " +
			"if the missing nodes are permanently lost, begin with 'polylog cluster recover --shard 1'",
		retired: "no leader for 1 of 3 shards: " + stillVoters("2 of 3") +
			"continue with 'polylog cluster recover --shard 1'",
		recovered: "no further node can be lost: " + stillVoters("1 of 1") +
			"wait until other nodes have taken over",
		recovering: "no leader for 1 of 3 shards: " + stillVoters("2 of 3") +
			"wait while node 1 recovers shard 1; its log shows the progress",
	} {
		if _, why := s.Health(); why != want {
			t.Errorf("got  %s\nwant %s", why, want)
		}
	}
}

func TestNodeWithAPoorLinkBlamesNoOther(t *testing.T) {
	shard := ShardStatus{Voters: []record.NodeID{1, 2, 3}, Unavailable: true}
	s := Status{poorLink: true, Nodes: []NodeStatus{{Node: &member.Node{ID: 1}, State: Unreachable}}, Shards: []ShardStatus{shard}}
	if ofNode, ofShard := s.NodeAdvice(&s.Nodes[0]), s.ShardAdvice(&shard); ofNode != askAnotherNode || ofShard != askAnotherNode {
		t.Errorf("got %q and %q", ofNode, ofShard)
	}
}

func TestAdviceForANode(t *testing.T) {
	voters, others := []record.NodeID{1, 2, 3}, []record.NodeID{2, 3, 4}
	for _, c := range []struct {
		node   member.Node
		state  State
		spread bool
		shard  ShardStatus
		want   string
	}{
		{member.Node{Retiring: true}, Alive, true, ShardStatus{Leader: 2, Voters: voters}, "'polylog cluster retire 1 --cancel'"},
		{member.Node{Gateway: true}, Unreachable, false, ShardStatus{Leader: 2, Voters: others}, "remove it with 'polylog cluster retire 1'"},
		{member.Node{}, Unreachable, false, ShardStatus{Leader: 2, Voters: voters}, "--cluster-replace 1"},
		{member.Node{}, Unreachable, true, ShardStatus{Leader: 2, Voters: voters}, "after cluster.repair-after"},
		{member.Node{}, Unreachable, true, ShardStatus{Leader: 2, Voters: others}, "it holds no data"},
		{member.Node{}, Unreachable, true, ShardStatus{Voters: voters, Unavailable: true}, "'polylog cluster recover --shard 1'"},
	} {
		c.node.ID, c.shard.ID = 1, 1
		s := Status{
			spread: c.spread,
			Nodes:  []NodeStatus{{Node: &c.node, State: c.state}},
			Shards: []ShardStatus{{Leader: 2, Voters: voters}, c.shard},
		}
		if got := s.NodeAdvice(&s.Nodes[0]); !strings.Contains(got, c.want) {
			t.Errorf("%q lacks %q", got, c.want)
		}
	}
}
