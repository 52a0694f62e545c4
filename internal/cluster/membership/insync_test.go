package membership

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func TestInSync(t *testing.T) {
	r, now := reports{inSync: inSync{}}, time.Now()
	for i, step := range []struct {
		after   time.Duration
		leader  record.NodeID
		holds   []record.NodeID
		lagging []record.NodeID
	}{
		{0, 1, []record.NodeID{2}, []record.NodeID{3}},
		{time.Second, 1, []record.NodeID{2, 3}, nil},
		{time.Minute, 2, nil, nil}, // a new leader knows nothing yet, however long the election took
		{time.Second, 2, []record.NodeID{1}, nil},
		{lagTime - time.Second, 2, []record.NodeID{1}, []record.NodeID{3}},
		{time.Second, 2, []record.NodeID{1, 3}, nil},
	} {
		now = now.Add(step.after)
		r.inSync.note(step.leader, &report{at: now, Leads: map[record.ShardID]led{1: {Holds: step.holds}}})
		if got := r.lagging(&ShardStatus{ID: 1, Leader: step.leader, Voters: []record.NodeID{1, 2, 3}}); !slices.Equal(got, step.lagging) {
			t.Errorf("step %d: %v lag, want %v", i, got, step.lagging)
		}
		if got := r.lags(1, 3); got != (step.lagging != nil) || r.lags(2, 3) {
			t.Errorf("step %d: node 3 lags: %t; in a shard without a report: %t", i, got, r.lags(2, 3))
		}
	}
	r.forget(3)
	if got := r.lagging(&ShardStatus{ID: 1, Leader: 2, Voters: []record.NodeID{1, 2, 3}}); len(got) != 1 {
		t.Errorf("%v lag after node 3 was disconnected", got)
	}
}

// threeNodes returns the status of one shard that node 1 leads.
func threeNodes(states ...State) Status {
	s := Status{Shards: []ShardStatus{{Leader: 1, Voters: []record.NodeID{1, 2, 3}}}}
	for i, state := range states {
		s.Nodes = append(s.Nodes, NodeStatus{Node: &member.Node{ID: record.NodeID(i + 1)}, State: state})
	}
	return s
}

func TestHealthAgreesWithSafeToStop(t *testing.T) {
	for _, state := range []State{Alive, Drained, Behind, Starting, DiskFull, SlowDisk, Unreachable, Diverged} {
		for _, lagging := range [][]record.NodeID{nil, {2}, {3}, {2, 3}} {
			s := threeNodes(Alive, Alive, state)
			s.Shards[0].Lagging = lagging
			unsafe := s.SafeToStop(1) + s.SafeToStop(2) + s.SafeToStop(3)
			if health, why := s.Health(); (health == HealthOK) != (unsafe == "") || lagging != nil && health == HealthOK {
				t.Errorf("node 3 is %s, %v lag: %s (%s), but safe-to-stop says %q", state, lagging, health, why, unsafe)
			}
		}
	}
}

func TestHealthSaysHowToRecover(t *testing.T) {
	replace, tie := threeNodes(Alive, Alive, Diverged), threeNodes(Alive, Unreachable, Alive)
	tie.Shards[0].Leader, tie.Nodes[2].differs = 0, []record.NodeID{1}
	if _, why := replace.Health(); !strings.Contains(why, "--cluster-replace 3") || strings.Contains(why, "recover") {
		t.Errorf("with a majority: %s", why)
	}
	if _, why := tie.Health(); !strings.Contains(why, "nodes 1 and 3 hold different data") || !strings.Contains(why, "cluster recover") {
		t.Errorf("without a majority: %s", why)
	}
}

func TestWarningOfASharedAddress(t *testing.T) {
	for _, c := range []struct {
		peers, kafka string
		second       State
		want         string
	}{
		{"10.0.0.1:7633", "balancer:9092", Alive, "nodes 1 and 2 advertise the same Kafka address balancer:9092"},
		{"10.0.0.1:7633", "localhost:9092", Alive, "--kafka-tls-advertise"},
		{"127.0.0.1:7633", "127.0.0.1:9092", Alive, "nodes 1 and 2"},
		{"10.0.0.1:7633", "127.0.0.1:9092", Alive, ""},  // the default listener
		{"10.0.0.1:7633", "node:9092", Unreachable, ""}, // a replacement
	} {
		s := threeNodes(Alive, c.second, Alive)
		for _, n := range s.Nodes[:2] {
			n.Peers, n.Addresses = c.peers, []member.Address{{Protocol: "kafka+tls", Address: c.kafka}}
		}
		if got := s.Warning(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
