package cluster

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

var older = flag.String("older", "", "the binary of the release before the previous one")

// olderLevel is the highest feature level of that release.
const olderLevel = releasedLevel - 1

var allThree = []uint64{1, 2, 3}

// olderRelease returns a machine that runs the release before the previous one.
func olderRelease(t *testing.T) harness.Machine {
	t.Helper()
	if *older == "" || *released == "" {
		t.Skip("run by make older-upgrade")
	}
	return harness.Machine{Binary: *older}
}

// restartAllWith stops all nodes, and then starts them from a binary, "" for the one under test.
func restartAllWith(t *testing.T, servers map[uint64]*harness.Server, binary string) {
	t.Helper()
	together(t, servers, allThree, (*harness.Server).TryStop)
	for _, s := range servers {
		s.Machine.Binary = binary
	}
	restartTogether(t, servers[1], servers[2], servers[3])
}

// startRefused starts a stopped node from the binary under test. It must fail without becoming
// ready, and name both ways to upgrade.
func startRefused(s *harness.Server) error {
	was := s.Machine.Binary
	defer func() { s.Machine.Binary = was }()
	s.Machine.Binary = ""
	err := s.TryRestart()
	if err == nil {
		return errors.New("the node serves clients")
	}
	for _, text := range []string{"exit status 1", "1.1.0", "finish-upgrade", "stop all nodes"} {
		if !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the refusal lacks %q: %w", text, err)
		}
	}
	return nil
}

// wantRefusedNode tries to upgrade one node of a cluster at the older level, and puts its binary back.
func wantRefusedNode(t *testing.T, servers map[uint64]*harness.Server, id uint64) {
	t.Helper()
	safe(t, servers[id%3+1], id)
	servers[id].Stop()
	check(t, startRefused(servers[id]))
	servers[id].Restart()
	until(t, servers[id], "healthy", healthy)
	wantLevel(t, servers, olderLevel)
}

// TestOlderReleaseByWayOfThePrevious: under load, a cluster refuses this build while it runs the
// older release, and while it runs the previous one at the older level. Then it is upgraded node by node.
func TestOlderReleaseByWayOfThePrevious(t *testing.T) {
	servers := threeOn(t, olderRelease(t), fewShards...)
	records := produce(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	messages := startQueues(t, servers, false)
	progress := func() {
		records.progress(20)
		messages.progress(allThree...)
	}
	restartEach := func(binary string) {
		for _, id := range allThree {
			safe(t, servers[id%3+1], id)
			restartWith(servers[id], binary)
			progress()
		}
	}
	progress()
	wantRefusedNode(t, servers, 1)
	progress()

	restartEach(*released)
	wantRefusedNode(t, servers, 2)
	progress()

	finishUpgrade(t, servers[1])
	wantLevel(t, servers, releasedLevel)
	restartEach("")
	finishUpgrade(t, servers[1])
	wantLevel(t, servers, newLevel)
	progress()
	records.end(servers[1].Kafka())
	messages.end()
}

// TestOlderReleaseWithAllNodesStopped: a cluster whose nodes all start with this build rises to the
// previous release's level, and that release can still run it. While one node keeps the older
// release, not even a majority raises the level.
func TestOlderReleaseWithAllNodesStopped(t *testing.T) {
	servers := threeOn(t, olderRelease(t), fewShards...)
	records := produce(t, servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka())
	messages := startQueues(t, servers, false)
	progress := func() {
		records.progress(20)
		messages.progress(allThree...)
	}
	progress()
	together(t, servers, []uint64{1, 2}, (*harness.Server).TryStop)
	together(t, servers, []uint64{1, 2}, startRefused)
	restartTogether(t, servers[1], servers[2])
	progress()
	wantLevel(t, servers, olderLevel)

	for _, binary := range []string{"", *released, ""} {
		restartAllWith(t, servers, binary)
		progress()
		wantLevel(t, servers, releasedLevel)
	}
	finishUpgrade(t, servers[1])
	wantLevel(t, servers, newLevel)
	progress()
	records.end(servers[1].Kafka())
	messages.end()
}

// TestOlderReleaseWithALostNode: three nodes with this build wait for a fourth, until it is retired.
func TestOlderReleaseWithALostNode(t *testing.T) {
	m := olderRelease(t)
	servers := threeOn(t, m, fewShards...)
	lost := harness.StartOn(t, m, t.TempDir(), "--cluster-join", invite(t, servers[1]), "--cluster-listen", harness.Reserve(t))
	until(t, lost, "spread over four nodes", evenly(4))
	records := produce(t, servers[1].Kafka())
	records.progress(20)
	records.end(servers[1].Kafka())
	lost.Kill()

	together(t, servers, allThree, (*harness.Server).TryStop)
	// A starting server may not be used, so the lost one runs the commands, with this build.
	lost.Machine.Binary = ""
	at := "--http=" + servers[1].Address("http")
	var starting sync.WaitGroup
	defer starting.Wait()
	starting.Go(func() {
		together(t, servers, allThree, func(s *harness.Server) error {
			s.Machine.Binary = ""
			return s.TryRestart()
		})
	})
	eventually(t, "the status names the lost node", func() bool {
		out, _, _ := lost.CLI("", "cluster", "status", "--format", "json", at)
		return strings.Contains(out, "It cannot reach node 4:")
	})
	eventually(t, "the retirement is accepted", func() bool {
		_, errs, code := lost.CLI("", "cluster", "retire", "4", at)
		if code != 0 {
			t.Log(errs)
		}
		return code == 0
	})
	starting.Wait()
	until(t, servers[1], "three nodes again", evenly(3))
	wantLevel(t, servers, releasedLevel)
	records.check(servers[1].Kafka())
}

// TestOlderReleaseStoredChain: a chain of queries that the older release has created loses no rows
// to a pause after the upgrade.
func TestOlderReleaseStoredChain(t *testing.T) {
	servers := threeOn(t, olderRelease(t), fewShards...)
	s := servers[1]
	execute(t, s, `CREATE STREAM orders (id INT KEY, shop INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=3, RETENTION_MS=-1);
		CREATE STREAM r WITH (RETENTION_MS=-1) AS SELECT * FROM orders PARTITION BY shop;
		CREATE TABLE counts WITH (RETENTION_MS=-1) AS
		  SELECT shop, COUNT(*) AS n FROM r WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY shop;`)
	restartAllWith(t, servers, "")
	until(t, s, "healthy", healthy)

	var script strings.Builder
	for id := range 60 {
		fmt.Fprintf(&script, "INSERT INTO orders (ROWTIME, id, shop) VALUES (%d, %d, 1);", id*1000, id)
	}
	execute(t, s, "PAUSE CSAS_R_1;"+script.String())
	eventually(t, "health names the paused query", func() bool {
		out, errs, _ := s.CLI("", "health")
		return strings.Contains(strings.Join(strings.Fields(out+errs), " "), "the paused query CSAS_R_1")
	})
	execute(t, s, "RESUME CSAS_R_1;")
	flushQueries(t, s)
	if rows, err := s.SQL().Rows("SELECT n FROM counts;"); err != nil || len(rows) != 60 {
		t.Errorf("the table has %d windows, want 60: %v", len(rows), err)
	}
}

// TestOlderReleaseAsASource: this build mirrors a running cluster of the older release, and restores its backup.
func TestOlderReleaseAsASource(t *testing.T) {
	bucket, keyFile := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(keyFile, []byte(strings.Repeat("5a", 32)), 0o600))
	source := threeOn(t, olderRelease(t), append([]string{"--tier-url", bucket, "--backup-key-file", keyFile}, fewShards...)...)[1]
	command(t, source, "", "topic", "create", "orders", "--partitions", "2")
	before := writeToEach(t, source, "orders", "a")

	standby := harness.Start(t, fewShards...)
	command(t, standby, "", "mirror", "create", "main", "--from", source.HTTP(), "--from-user", "guest:guest", "--interval", "1s")
	after := writeToEach(t, source, "orders", "b")
	eventually(t, "the standby has all records", func() bool {
		out, _, _ := standby.CLI("", "consume", "orders", "--exit")
		return len(strings.Fields(out)) >= len(before)+len(after)
	})
	wantValues(t, standby, "orders", before, after)

	eventually(t, "tier.url is in effect", func() bool { return shown[apitypes.Tier](t, source, "tier status").Enabled })
	command(t, source, "", "backup", "now")
	restored := harness.Start(t, "--restore-from", bucket, "--restore-mode", "copy", "--backup-key-file", keyFile)
	wantValues(t, restored, "orders", before, after)
	wantFormat(t, restored, releasedLevel)
}
