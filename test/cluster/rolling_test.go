package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// roll restarts each node with each of the binaries in turn, under Kafka and AMQP load. Before
// each restart it waits until "cluster safe-to-stop" allows it. It returns the number of
// cancelled consumers plus the number of messages flagged as redelivered, counted at the nodes
// that were not being restarted.
func roll(t *testing.T, servers map[uint64]*harness.Server, binaries ...string) (disturbed int) {
	t.Helper()
	records := produce(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	messages := startQueues(t, servers, false)
	for step := range uint64(3 * len(binaries)) {
		id, binary := step%3+1, binaries[step/3]
		b, c := id%3+1, (id+1)%3+1
		safe(t, servers[b], id)
		took := servers[id].Stop()
		messages.progress(b, c)
		t.Logf("node %d took %s to stop; the longest pause was %s", id, took, records.progress(20))
		if _, _, code := servers[b].CLI("", "cluster", "safe-to-stop", strconv.FormatUint(b, 10)); code == 0 {
			t.Errorf("with node %d down, node %d is said to be safe to stop", id, b)
		}
		servers[id].Machine.Binary = binary
		servers[id].Restart()
		messages.progress(1, 2, 3)
		if n := messages.takeNoticed(id); n.closes < 1 || n.closes > 1+n.cancels {
			t.Errorf("the client of restarted node %d noticed %+v", id, n)
		}
		for _, other := range []uint64{b, c} {
			n := messages.takeNoticed(other)
			if n.closes > n.cancels || n.nacks > 0 { // a client reconnects when it is cancelled
				t.Errorf("while node %d restarted, the client of node %d noticed %+v", id, other, n)
			}
			disturbed += n.cancels + n.redeliveries
		}
	}
	records.end(servers[1].Kafka())
	messages.end()
	return disturbed
}

// TestRollingRestart does not check for redeliveries, because on an overloaded machine
// unplanned elections also cause them. TestUpgradeRolling checks for them.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	roll(t, three(t), "")
}

// refusedWith starts a node that must exit with the given reason, before or after it becomes
// ready.
func refusedWith(t *testing.T, s *harness.Server, reason string) {
	t.Helper()
	before := strings.Count(s.Log(), reason)
	if s.TryRestart() == nil {
		eventually(t, "the node exits", s.Exited)
	}
	if strings.Count(s.Log(), reason) <= before {
		t.Errorf("the node has ended without saying %q", reason)
	}
}

// TestBackup: the cluster refuses a node that starts from a copy of its data folder if the node
// has run since the copy was made. The copy can still be recovered as a separate cluster.
func TestBackup(t *testing.T) {
	t.Parallel()
	servers := three(t)
	l := produce(t, servers[1].Kafka())
	l.progress(20)
	l.end(servers[1].Kafka())
	s, backup := servers[2], filepath.Join(t.TempDir(), "backup")
	s.Stop()
	s.Restart() // a node is ready only once it has all committed entries
	s.Stop()
	check(t, os.CopyFS(backup, os.DirFS(s.Data())))
	s.Restart()
	safe(t, servers[1], 3)
	s.Kill()
	check(t, errors.Join(os.RemoveAll(s.Data()), os.Rename(backup, s.Data())))
	refusedWith(t, s, "--cluster-replace")
	servers[1].Kill()
	servers[3].Kill()
	refusedWith(t, s, "--cluster-replace") // the node remembers the refusal
	if out, errs, code := s.CLI("", "cluster", "recover", "--data-dir", s.Data(), "--lose-the-others"); code != 0 {
		t.Fatalf("recover: %s%s", out, errs)
	}
	s.Restart()
	l.check(s.Kafka())
}
