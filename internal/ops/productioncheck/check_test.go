package productioncheck

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// soundReview returns a review of nodes that break no rule.
func soundReview(nodes int) *review {
	r := new(review)
	for id := 1; id <= nodes; id++ {
		r.status.Nodes = append(r.status.Nodes, membership.NodeStatus{Node: &member.Node{ID: record.NodeID(id)}})
		r.nodes = append(r.nodes, nodeSetup{
			Node:        uint64(id),
			Setup:       ops.Setup{RequireLogin: true, MemoryBytes: 10 << 30, OpenFiles: minOpenFiles},
			RefuseAbove: 9 << 30,
		})
	}
	return r
}

// nodeFindings runs the rules on nodes, and returns a line for each finding.
func nodeFindings(t *testing.T, r *review) (lines []string) {
	for _, c := range productionChecks {
		c.cluster = nil
		result := c.run(t.Context(), r)
		if passed := result.Status == apitypes.ReviewPassed; passed != (len(result.Findings) == 0) || passed != (result.Message != "") {
			t.Errorf("the result contradicts itself: %+v", result)
		}
		for _, f := range result.Findings {
			lines = append(lines, fmt.Sprint(c.name, " ", f.Status, " ", f.Problem))
		}
	}
	return lines
}

func TestProductionRulesOnNodes(t *testing.T) {
	for want, change := range map[string]func(*nodeSetup){
		"logins failed node 2: insecure is on":                             func(s *nodeSetup) { s.Insecure = true },
		"loopback failed node 2: clients on loopback need no login":        func(s *nodeSetup) { s.RequireLogin = false },
		"tls failed node 2: other machines are served without TLS by http": func(s *nodeSetup) { s.Plaintext = []string{"http.listen"} },
		"tls failed node 2: it expires":                                    func(s *nodeSetup) { s.Certificates = "it expires" },
		"backup failed node 2: there is no backup,":                        func(s *nodeSetup) { s.NoBackup = true },
		"backup failed node 2: there is no backup key":                     func(s *nodeSetup) { s.NoBackupKey = true },
		"backup failed node 2: it is late":                                 func(s *nodeSetup) { s.Backup = "it is late" },
		"clocks failed node 2: it is ahead":                                func(s *nodeSetup) { s.Clock = "it is ahead" },
		"memory failed node 2: memory.refuse-above is 10.0 GiB of 10.0":    func(s *nodeSetup) { s.RefuseAbove = s.MemoryBytes },
		"memory failed node 2: more memory is in use":                      func(s *nodeSetup) { s.MemoryLow = true },
		"memory failed node 2: the machine's memory is unknown, so":        func(s *nodeSetup) { s.MemoryBytes, s.RefuseAbove = 0, 0 },
		"memory unknown node 2: the machine's memory is unknown":           func(s *nodeSetup) { s.MemoryBytes = 0 },
		"files failed node 2: only 1024 files":                             func(s *nodeSetup) { s.OpenFiles = 1024 },
		"files unknown node 2: the system does not report":                 func(s *nodeSetup) { s.OpenFiles = 0 },
	} {
		r := soundReview(3)
		change(&r.nodes[1])
		if got := nodeFindings(t, r); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want only %q", got, want)
		}
	}
}

func TestProductionPassesNothingUnseen(t *testing.T) {
	r := soundReview(3)
	r.nodes = r.nodes[:1]
	r.missing = r.missingNodes()
	var want []string
	for _, name := range []string{"logins", "loopback", "tls", "backup", "clocks", "memory", "files"} {
		want = append(want, name+" unknown nodes 2, 3 not checked: no answer")
	}
	if got := nodeFindings(t, r); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := reviewReplicas(t.Context(), r); len(got) != 1 || got[0].Status != apitypes.ReviewUnknown {
		t.Errorf("the replicas of nodes that count as alive, but were not checked: %+v", got)
	}
	r = soundReview(3)
	r.stale = true
	if got := nodeFindings(t, r); len(got) != len(productionChecks) {
		t.Errorf("with stale metadata only these are unknown: %q", got)
	}
}

func TestProductionFindingsStayShort(t *testing.T) {
	r := soundReview(100)
	for i := range r.nodes {
		r.nodes[i].OpenFiles = int64(1000 + i)
	}
	want := "files failed nodes 1, 2, 3, 4, 5 and 95 more; for example at node 1: only 1000 files"
	if got := nodeFindings(t, r); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("got %q, want only %q", got, want)
	}
	var list objectList
	for i := range 10_000 {
		list.add(&shard.Topic{Tenant: "/", Name: fmt.Sprint(i)})
	}
	f := list.finding(apitypes.ReviewFailed, "queue", "at risk", "")[0]
	if f.Problem != `10000 queues at risk: "0", "1", "2", "3", "4" and 9995 more` || f.Count != 10_000 || len(f.Objects) != maxReviewObjects {
		t.Errorf("%s: a count of %d, with %d objects", f.Problem, f.Count, len(f.Objects))
	}
}

func TestPlaintextSettings(t *testing.T) {
	got := plaintextSettings([]ops.Listener{
		{Protocol: "kafka", Address: "127.0.0.1:9092"},
		{Protocol: "kafka", Address: "[::1]:9092"},
		{Protocol: "kafka", Address: "[::]:9093", TLS: true},
		{Protocol: "kafka", Address: "[::]:9094", Internal: true},
		{Protocol: "kafka", Address: "[::]:9095", Internal: true, TLS: true},
		{Protocol: "amqp", Address: "[::]:5672"},
		{Protocol: "http", Address: "192.0.2.1:15672"},
	})
	if want := []string{"kafka.internal-listen", "amqp.listen", "http.listen"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVitalRacks(t *testing.T) {
	racks := map[record.NodeID]string{1: "a", 2: "b", 3: "c", 4: "a"}
	for _, c := range []struct {
		voters []record.NodeID
		want   string
	}{
		{[]record.NodeID{1, 2, 3}, ""},
		{[]record.NodeID{1, 2, 4}, `"a"`},
		{[]record.NodeID{1, 2, 3, 4}, `"a"`},
		{[]record.NodeID{1, 2, 3, 4, 5}, ""},
		{[]record.NodeID{1, 5, 6}, ""}, // a node without a rack is its own
	} {
		if got := strings.Join(vitalRacks([]membership.ShardStatus{{Voters: c.voters}}, racks), " "); got != c.want {
			t.Errorf("voters %v: got %s, want %s", c.voters, got, c.want)
		}
	}
}
