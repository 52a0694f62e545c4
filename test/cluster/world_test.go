package cluster

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// patience bounds every wait; exceeding it fails the test.
const patience = 2 * time.Minute

// status is what 'polylog cluster status --format json' shows.
type status struct {
	Health      string
	Why         string
	Unavailable bool
	Leader      uint64
	Level       int
	Nodes       []struct {
		ID           uint64
		Address      string
		Alive        bool
		Gateway      bool
		Leads, Keeps int
	}
	Shards []struct {
		Leader, Preferred uint64
		Voters, Learners  []uint64
	}
	Moves []struct {
		Shard, From, To    uint64
		Reason, State, Why string
		CopiedBytes        int64
	}
	Settled bool
}

// statusOf returns the cluster status as one node reports it.
func statusOf(t *testing.T, s *harness.Server) (st status) {
	t.Helper()
	out, errs, code := s.CLI("", "cluster", "status", "--format", "json")
	if code != 0 {
		t.Fatalf("cluster status: %s", errs)
	}
	if err := json.Unmarshal([]byte(out), &st); err != nil {
		t.Fatalf("cluster status: %v in %s", err, out)
	}
	return st
}

// until polls a node's cluster status until the given function accepts it.
func until(t *testing.T, s *harness.Server, what string, ok func(*status) bool) status {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(patience); ; {
		st := statusOf(t, s)
		if ok(&st) {
			return st
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("the cluster never became %s: %+v", what, st)
		}
	}
}

func healthy(s *status) bool { return s.Health == "ok" && len(s.Nodes) == 3 }

// spread reports whether each node leads its third of the groups.
func spread(s *status) bool {
	for _, n := range s.Nodes {
		if n.Leads < n.Keeps/3 {
			return false
		}
	}
	return healthy(s)
}

// invite returns an invitation to the cluster of a node.
func invite(t *testing.T, s *harness.Server, flags ...string) string {
	t.Helper()
	out, errs, code := s.CLI("", append([]string{"cluster", "invite"}, flags...)...)
	if code != 0 {
		t.Fatalf("cluster invite: %s", errs)
	}
	return strings.TrimSpace(out)
}

// join starts a node with an empty folder that joins by an invitation.
func join(t *testing.T, token string, flags ...string) *harness.Server {
	t.Helper()
	return harness.Start(t, append([]string{"--cluster-join", token, "--cluster-listen", harness.Reserve(t)}, flags...)...)
}

// leader returns the server that leads the metadata group.
func leader(t *testing.T, servers map[uint64]*harness.Server, ask *harness.Server) (uint64, *harness.Server) {
	t.Helper()
	st := until(t, ask, "led", func(s *status) bool { return s.Leader != 0 })
	return st.Leader, servers[st.Leader]
}

// three starts a cluster of three nodes.
func three(t *testing.T, flags ...string) map[uint64]*harness.Server {
	t.Helper()
	first := harness.Start(t, flags...)
	second := join(t, invite(t, first, "--listen", harness.Reserve(t)), flags...)
	third := join(t, invite(t, first), flags...)
	until(t, first, "healthy", healthy)
	return map[uint64]*harness.Server{1: first, 2: second, 3: third}
}

// safe waits until the given server reports that the node with the given id is safe to stop.
func safe(t *testing.T, ask *harness.Server, id uint64) {
	t.Helper()
	eventually(t, fmt.Sprintf("node %d is safe to stop", id), func() bool {
		_, _, code := ask.CLI("", "cluster", "safe-to-stop", strconv.FormatUint(id, 10))
		return code == 0
	})
}

// eventually waits until something holds.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(patience); !holds(); {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
