package cluster

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

var released = flag.String("released", "", "the binary of the previous release, for the tests of upgrades")

// The highest feature levels of the binary under test and of the previous release.
const (
	newLevel      = 5
	releasedLevel = newLevel - 1
)

// previousRelease returns a machine that runs the previous release.
func previousRelease(t *testing.T) harness.Machine {
	t.Helper()
	if *released == "" {
		t.Skip("run by make rolling-upgrade, which .ci/run calls")
	}
	return harness.Machine{Binary: *released}
}

// threeReleased starts a cluster of the previous release.
func threeReleased(t *testing.T, flags ...string) map[uint64]*harness.Server {
	t.Helper()
	return threeOn(t, previousRelease(t), flags...)
}

// threeOn starts a cluster of a machine's binary.
func threeOn(t *testing.T, m harness.Machine, flags ...string) map[uint64]*harness.Server {
	t.Helper()
	servers := map[uint64]*harness.Server{}
	for id := uint64(1); id <= 3; id++ {
		own := append([]string{"--cluster-listen", harness.Reserve(t)}, flags...)
		if id > 1 {
			own = append(own, "--cluster-join", invite(t, servers[1]))
		}
		servers[id] = harness.StartOn(t, m, t.TempDir(), own...)
	}
	until(t, servers[1], "led by all nodes", spread)
	return servers
}

// wantFormat checks the data format of a node's folder.
func wantFormat(t *testing.T, s *harness.Server, format int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Data(), "FORMAT"))
	if err != nil || string(text) != fmt.Sprintln("polylog data format", format) {
		t.Errorf("FORMAT is %q, %v; want format %d", text, err, format)
	}
}

// wantLevel waits until all nodes have reached a feature level, and checks that they are no higher.
func wantLevel(t *testing.T, servers map[uint64]*harness.Server, level int) {
	t.Helper()
	for id, s := range servers {
		if got := until(t, s, fmt.Sprint("level ", level), func(s *status) bool { return s.Level >= level }).Level; got != level {
			t.Errorf("node %d is at level %d, want %d", id, got, level)
		}
		wantFormat(t, s, level)
	}
}

// restartWith stops a node and starts it from a binary, "" for the one under test.
func restartWith(s *harness.Server, binary string) {
	s.Stop()
	s.Machine.Binary = binary
	s.Restart()
}

// finishUpgrade makes the upgrade final as soon as the cluster allows it.
func finishUpgrade(t *testing.T, s *harness.Server) {
	t.Helper()
	eventually(t, "the upgrade is final", func() bool {
		_, _, code := s.CLI("", "cluster", "finish-upgrade")
		return code == 0
	})
}

const newerFormat = "start the version that wrote it"

// TestUpgradeRolling upgrades a cluster under load, downgrades it, upgrades it again and
// finalizes the upgrade. While one node restarts, the clients of the other nodes must notice
// nothing.
func TestUpgradeRolling(t *testing.T) {
	servers := threeReleased(t)
	if n := roll(t, servers, "", *released, ""); n > 0 {
		t.Errorf("%d redeliveries or cancellations at nodes that were not restarted", n)
	}
	wantLevel(t, servers, releasedLevel)
	if out, errs, code := servers[1].CLI("", "topic", "delete", topic); code != 0 {
		t.Fatal(out, errs)
	}
	records := produce(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	records.progress(20)
	id, _ := leader(t, servers, servers[1])
	out, errs, code := servers[id%3+1].CLI("", "cluster", "finish-upgrade")
	if code != 0 || !strings.Contains(out, fmt.Sprint("feature level ", newLevel)) {
		t.Fatalf("finish-upgrade at a follower: exit %d, %s%s", code, out, errs)
	}
	for _, s := range servers {
		wantFormat(t, s, newLevel)
		if level := statusOf(t, s).Level; level != newLevel {
			t.Errorf("a node is at level %d", level)
		}
	}
	records.progress(20)
	records.end(servers[1].Kafka())

	servers[3].Stop()
	servers[3].Machine.Binary = *released
	refusedWith(t, servers[3], newerFormat)
}

// TestUpgradeWaitsForAllNodes: neither the operator nor the timer can finalize an upgrade while
// a node runs the old release or is down. The timer finalizes it once all nodes run the new
// release, and nodes of the old release can then no longer join.
func TestUpgradeWaitsForAllNodes(t *testing.T) {
	servers := threeReleased(t, "--cluster-upgrade-after", "1s")
	for id := uint64(1); id <= 2; id++ {
		safe(t, servers[3], id)
		restartWith(servers[id], "")
	}
	refused := func(reason string) {
		t.Helper()
		eventually(t, "finish-upgrade says "+reason, func() bool {
			_, errs, code := servers[1].CLI("", "cluster", "finish-upgrade")
			if code == 0 {
				t.Fatal("the upgrade was finished without node 3")
			}
			return strings.Contains(errs, reason)
		})
		wantFormat(t, servers[1], releasedLevel)
	}
	refused("node 3 runs version")
	safe(t, servers[1], 3)
	servers[3].Stop()
	refused("node 3 cannot be reached")
	servers[3].Machine.Binary = ""
	servers[3].Restart()
	wantLevel(t, servers, newLevel)

	servers[3].Kill()
	said := harness.RefusesOn(t, previousRelease(t), "--cluster-join", invite(t, servers[1]),
		"--cluster-listen", harness.Reserve(t), "--cluster-replace", "3")
	if !strings.Contains(said, "needs a newer version") {
		t.Errorf("an old node that joins says %s", said)
	}
}

// TestUpgradeBeforeACloudsBucket: the previous release could not read such a bucket, so the way back must be closed first.
func TestUpgradeBeforeACloudsBucket(t *testing.T) {
	bucket := httptest.NewServer(http.NotFoundHandler())
	defer bucket.Close()
	s := harness.StartOn(t, previousRelease(t), t.TempDir())
	s.Machine.Env = append(s.Machine.Env, "POLYLOG_TIER_URL=gs://logs?endpoint="+bucket.URL)
	restartWith(s, "")
	statusSays := func(words string) {
		eventually(t, "the status says "+words, func() bool {
			out, errs, _ := s.CLI("", "tier", "status")
			return strings.Contains(out+errs, words)
		})
	}
	statusSays("finish the upgrade")
	if out, errs, code := s.CLI("", "cluster", "finish-upgrade"); code != 0 {
		t.Fatal(out, errs)
	}
	statusSays("the bucket does not exist")
}

// TestUpgradeSingleNode: a standalone node can be downgraded until its upgrade is final.
func TestUpgradeSingleNode(t *testing.T) {
	s := harness.StartOn(t, previousRelease(t), t.TempDir())
	for _, binary := range []string{"", *released, ""} {
		restartWith(s, binary)
		records := produce(t, s.Kafka())
		records.progress(20)
		records.end(s.Kafka())
		wantFormat(t, s, releasedLevel)
		if out, errs, code := s.CLI("", "topic", "delete", topic); code != 0 {
			t.Fatal(out, errs)
		}
	}
	execute(t, s, "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=1); INSERT INTO s VALUES (1);")
	restartWith(s, *released)
	if rows, err := s.SQL().Rows("SELECT n FROM s;"); err != nil || len(rows) != 1 {
		t.Errorf("the previous release reads %v, %v", rows, err)
	}
	restartWith(s, "")
	if out, errs, code := s.CLI("", "cluster", "finish-upgrade"); code != 0 {
		t.Fatal(out, errs)
	}
	wantFormat(t, s, newLevel)
	s.Kill()
	s.Machine.Binary = *released
	refusedWith(t, s, newerFormat)
}
