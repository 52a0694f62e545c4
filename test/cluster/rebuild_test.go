package cluster

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// damageManifest flips a bit early in the checkpoint's manifest, which a start reads.
func damageManifest(t *testing.T, s *harness.Server) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Data(), "checkpoint", "MANIFEST-*"))
	check(t, err)
	flipBit(t, slices.Max(paths), 20, 1)
}

// hideCheckpoint makes a stopped server's data unusable.
func hideCheckpoint(t *testing.T, s *harness.Server) {
	t.Helper()
	check(t, os.Rename(filepath.Join(s.Data(), "checkpoint"), filepath.Join(s.Data(), "hidden")))
}

// setAside returns the folders with damaged data.
func setAside(t *testing.T, s *harness.Server) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Data(), "damaged-node-*"))
	check(t, err)
	return paths
}

func rebuiltAs(id uint64) func(*status) bool {
	return func(s *status) bool { return healthy(s) && s.Nodes[2].ID == id }
}

// TestRunningNodeIsRebuilt: bits flip in every file of a node's checkpoint under load.
func TestRunningNodeIsRebuilt(t *testing.T) {
	t.Parallel()
	servers := three(t, eagerScrubber...)
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	seeds, victim := []string{servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka()}, servers[2]
	l := produce(t, seeds...)
	l.progress(20)
	paths, err := filepath.Glob(filepath.Join(victim.Data(), "checkpoint", "*[0-9]*"))
	check(t, err)
	victim.Freeze()
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 && !strings.Contains(path, "MANIFEST") {
			flipBit(t, path, rand.IntN(int(info.Size())), byte(rand.IntN(8)))
		}
	}
	damageManifest(t, victim)
	victim.Thaw()
	until(t, servers[1], "healthy with node 4", rebuiltAs(4))
	l.progress(20)
	l.end(seeds...)
	if kept := setAside(t, victim); len(kept) != 1 {
		t.Errorf("the damaged data is in %v", kept)
	}
	awaitScrub(t, victim)
	if storeMetric(t, victim, "polylog_damaged_files") != 0 {
		t.Error("the new copy is damaged")
	}
	safe(t, victim, 1)
	leaveAlone(t, servers, victim)
	readArchive(t, victim.Kafka())
	l.check(victim.Kafka())
}

// TestStartingNodeIsRebuilt: a node that finds damage at startup is rebuilt, but only once the
// other two nodes run.
func TestStartingNodeIsRebuilt(t *testing.T) {
	t.Parallel()
	servers := three(t)
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	victim := servers[1]
	victim.Kill()
	servers[3].Kill()
	flipBit(t, filepath.Join(victim.Data(), "wal", "0000000000000001.wal"), 12, 0) // the file's header
	started := make(chan error, 1)
	go func() { started <- victim.TryRestart() }()
	eventually(t, "the rebuild is refused", func() bool { return strings.Contains(victim.Log(), "the cluster may need the data of node 1") })
	for _, command := range [][]string{{"health"}, {"cluster", "status"}} {
		if out, errs, _ := victim.CLI("", command...); !strings.Contains(out, "cannot be rebuilt yet") {
			t.Errorf("%s does not give the reason: %s%s", command, out, errs)
		}
	}
	if kept := setAside(t, victim); len(kept) > 0 {
		t.Errorf("without a majority, data was moved to %v", kept)
	}
	servers[3].Restart()
	check(t, <-started)
	until(t, servers[2], "healthy with node 4", rebuiltAs(4))
	if _, err := os.Stat(filepath.Join(victim.Data(), "damaged-node-1", "wal", "0000000000000001.wal")); err != nil {
		t.Errorf("the damaged file is gone: %v", err)
	}
	victim.Stop() // the new node is a member like any other, and can be rebuilt again
	hideCheckpoint(t, victim)
	victim.Restart()
	until(t, servers[2], "healthy with node 5", rebuiltAs(5))
	leaveAlone(t, servers, victim)
	readArchive(t, victim.Kafka())
}

// TestSingleNodeIsNotRebuilt: it reports a damaged checkpoint, and refuses to start without one.
func TestSingleNodeIsNotRebuilt(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, eagerScrubber...)
	invite(t, s, "--listen", harness.Reserve(t)) // a cluster of one
	fillArchive(t, map[uint64]*harness.Server{1: s})
	damageManifest(t, s)
	eventually(t, "the health is critical", func() bool {
		out, _, code := s.CLI("", "health")
		return code == 1 && strings.Contains(out, "checkpoint")
	})
	readArchive(t, s.Kafka())
	s.Stop()
	hideCheckpoint(t, s)
	if err := s.TryRestart(); err == nil || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("starting without a checkpoint: %v", err)
	}
	if kept := setAside(t, s); len(kept) > 0 || strings.Contains(s.Log(), "rebuilt") {
		t.Errorf("a rebuild has begun; data is in %v", kept)
	}
}
